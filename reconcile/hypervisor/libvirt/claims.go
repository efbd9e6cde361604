package libvirt

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// A claim is stored as a libvirt secret that has no value and whose UUID is the cluster's. libvirt refuses a second
// secret with the same usage name and another UUID, which provides the compare-and-set.
const (
	claimUsage     = "novaplan-owner"
	claimUsageType = golibvirt.SecretUsageTypeCeph // the oldest type whose usage is an arbitrary name
)

type secretXML struct {
	XMLName     xml.Name    `xml:"secret"`
	Ephemeral   string      `xml:"ephemeral,attr"`
	Private     string      `xml:"private,attr"`
	UUID        string      `xml:"uuid"`
	Description string      `xml:"description"`
	Usage       secretUsage `xml:"usage"`
}

type secretUsage struct {
	Type string `xml:"type,attr"`
	Name string `xml:"name"`
}

// claimDescription is stored as JSON in the secret's description.
type claimDescription struct {
	Fleet    string `json:"fleet"`
	Epoch    uint64 `json:"epoch"`
	Endpoint string `json:"endpoint,omitempty"`
}

func claimXML(claim hypervisor.Claim) (string, error) {
	description, err := json.Marshal(claimDescription{claim.Fleet, claim.Epoch, claim.Endpoint})
	if err != nil {
		return "", err
	}
	text, err := xml.Marshal(secretXML{
		Ephemeral: "no", Private: "no",
		UUID:        claim.Cluster,
		Description: string(description),
		Usage:       secretUsage{Type: "ceph", Name: claimUsage},
	})
	return string(text), err
}

// parseClaim parses the XML of a secret. A secret with an unreadable description still counts as a claim by its UUID,
// because its creator wanted the host to be left alone.
func parseClaim(text string) (hypervisor.Claim, error) {
	var secret secretXML
	if err := xml.Unmarshal([]byte(text), &secret); err != nil {
		return hypervisor.Claim{}, fmt.Errorf("claim: %w", err)
	}
	claim := hypervisor.Claim{Cluster: secret.UUID}
	var description claimDescription
	if err := json.Unmarshal([]byte(secret.Description), &description); err == nil {
		claim.Fleet, claim.Epoch, claim.Endpoint = description.Fleet, description.Epoch, description.Endpoint
	}
	return claim, nil
}

// GetClaim implements hypervisor.Claims.
func (h *host) GetClaim(ctx context.Context) (hypervisor.Claim, error) {
	const action = "read the claim"
	if last := h.claim.Load(); last != nil { // Only one secret can have the usage, and it is probably still this one.
		if claim, err := h.readClaim(ctx, *last); !reply.Is(err) {
			return claim, h.failRead(action, err)
		}
	}
	secret, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.Secret, error) {
		return rpc.SecretLookupByUsage(int32(claimUsageType), claimUsage)
	})
	if err != nil {
		return hypervisor.Claim{}, h.failRead(action, err)
	}
	h.claim.Store(&secret)
	claim, err := h.readClaim(ctx, secret)
	return claim, h.failRead(action, err)
}

func (h *host) readClaim(ctx context.Context, secret golibvirt.Secret) (hypervisor.Claim, error) {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.SecretGetXMLDesc(secret, 0) })
	if err != nil {
		return hypervisor.Claim{}, err
	}
	return parseClaim(text)
}

// SetClaim implements hypervisor.Claims.
func (h *host) SetClaim(ctx context.Context, claim hypervisor.Claim) error {
	const action = "claim the host"
	if _, err := parseUUID(claim.Cluster); err != nil {
		return h.failChange(action, err)
	}
	text, err := claimXML(claim)
	if err != nil {
		return h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.SecretDefineXML(text, 0)
		return err
	})
	if libvirtErr := new(golibvirt.Error); errors.As(err, libvirtErr) {
		if owner, ownerErr := h.GetClaim(ctx); ownerErr == nil && owner.Cluster != claim.Cluster {
			return h.failClaimed(action, owner)
		}
	}
	if err == nil {
		go h.endOrphanedCopiers(h.background)
	}
	return h.failChange(action, err)
}

// ReleaseClaim implements hypervisor.Claims.
func (h *host) ReleaseClaim(ctx context.Context, clusterID string) error {
	const action = "release the claim"
	owner, err := h.GetClaim(ctx)
	if err != nil {
		return h.failRead(action, err)
	}
	if owner.Cluster != clusterID {
		return h.failClaimed(action, owner)
	}
	id, err := parseUUID(clusterID)
	if err != nil {
		return h.failChange(action, err)
	}
	return h.failChange(action, h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.SecretUndefine(golibvirt.Secret{UUID: id, UsageType: int32(claimUsageType), UsageID: claimUsage})
	}))
}

func (h *host) failClaimed(action string, owner hypervisor.Claim) error {
	at := ""
	if owner.Endpoint != "" {
		at = " at " + owner.Endpoint
	}
	return h.failAs(action, hypervisor.ErrClaimed, "cluster %s (fleet %q%s) has it", owner.Cluster, owner.Fleet, at)
}
