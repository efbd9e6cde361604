package ec2

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// idDigits is how many hex digits of a UUID an id has.
const idDigits = 17

// kind is a type of resource that has ids.
type kind struct {
	prefix   string
	resource string // as tags name it
	noun     string
	notFound string // the codes of errors
	badID    string
}

var (
	instances = kind{"i-", "instance", "instance", "InvalidInstanceID.NotFound", "InvalidInstanceID.Malformed"}
	images    = kind{"ami-", "image", "image", "InvalidAMIID.NotFound", "InvalidAMIID.Malformed"}
	volumes   = kind{"vol-", "volume", "volume", "InvalidVolume.NotFound", "InvalidVolumeID.Malformed"}
	snapshots = kind{"snap-", "snapshot", "snapshot", "InvalidSnapshot.NotFound", "InvalidSnapshotID.Malformed"}
	keyPairs  = kind{"key-", "key-pair", "key pair", "InvalidKeyPair.NotFound", "InvalidParameterValue"}
	subnets   = kind{"subnet-", "subnet", "subnet", "InvalidSubnetID.NotFound", "InvalidSubnetID.Malformed"}
	vpcs      = kind{"vpc-", "vpc", "vpc", "InvalidVpcID.NotFound", "InvalidVpcID.Malformed"}
	groups    = kind{"sg-", "security-group", "security group", "InvalidGroup.NotFound", "InvalidGroupId.Malformed"}

	groupRules = kind{
		"sgr-", "security-group-rule", "security group rule", "InvalidSecurityGroupRuleId.NotFound",
		"InvalidSecurityGroupRuleId.Malformed",
	}
	interfaces = kind{
		"eni-", "network-interface", "network interface", "InvalidNetworkInterfaceID.NotFound",
		"InvalidNetworkInterfaceId.Malformed",
	}
)

// id returns the id of the resource with a UUID.
func (k kind) id(uuid string) string {
	digits := strings.ReplaceAll(uuid, "-", "")
	return k.prefix + digits[:min(len(digits), idDigits)]
}

// missing returns the error for an id that names nothing in the account.
func (k kind) missing(id string) error {
	digits, ok := strings.CutPrefix(id, k.prefix)
	if !ok || len(digits) != 8 && len(digits) != idDigits || strings.Trim(digits, "0123456789abcdef") != "" {
		return fail(k.badID, "Invalid id: %.80q (expecting \"%s...\")", id, k.prefix)
	}
	return fail(k.notFound, "The %s ID '%s' does not exist", k.noun, id)
}

// missingName is missing for a name.
func (k kind) missingName(name string) error {
	return fail(k.notFound, "The %s '%.255s' does not exist", k.noun, name)
}

// find returns the item with an id.
func find[T any](k kind, all cloud.Items[T], id string) (cloud.Item[T], error) {
	for _, item := range all {
		if k.id(item.ID) == id {
			return item, nil
		}
	}
	return cloud.Item[T]{}, k.missing(id)
}

// findNamed returns the item with a name.
func findNamed[T any](r *request, k kind, all cloud.Items[T], name string) (cloud.Item[T], error) {
	item, err := all.Named(k.noun, name, r.Tenant)
	if err != nil && cloud.AsError(err).Kind == cloud.NotFound {
		err = k.missingName(name)
	}
	return item, err
}

// accountOf returns the twelve digits that stand for a tenant's project.
func (r *request) accountOf(tenant string) string {
	sum := sha256.Sum256([]byte(r.State.ClusterID + " " + tenant))
	return fmt.Sprintf("%012d", binary.BigEndian.Uint64(sum[:])%1e12)
}

func (r *request) account() string { return r.accountOf(r.Tenant) }

// vpc returns the id of the account's only VPC, which has all networks that it may use.
func (r *request) vpc() string { return vpcs.id(r.DeriveID("vpc " + r.Tenant)) }

// requireOwn refuses to change a resource that another project shares. Even an admin's key works in one project only.
func (r *request) requireOwn(k kind, id string, a spec.Address) error {
	if a.Tenant() != r.Tenant {
		return cloud.Errorf(cloud.Forbidden, "The %s '%s' belongs to project %s, which only shares it.",
			k.noun, id, r.ProjectOf(a.Tenant()))
	}
	return nil
}
