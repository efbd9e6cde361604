package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
)

func (h *Handler) registerSSHRoutes() {
	register(h, admins(), huma.Operation{
		OperationID: "ssh-access", Method: http.MethodGet, Path: "/v1/ssh", Tags: []string{"members"},
		Summary: "The public key with which the servers log in to hosts, and the hosts that need it",
	}, h.describeSSHAccess)
	register(h, admins(), huma.Operation{
		OperationID: "trust-host", Method: http.MethodPut, Path: "/v1/ssh/host-keys", Tags: []string{"members"},
		Summary: "Set the SSH keys by which all servers recognise a host",
	}, h.trustHost)
}

func (h *Handler) describeSSHAccess(context.Context, *struct{}) (*out[wire.SSHAccess], error) {
	admitter, ok := h.Members.(Admitter)
	if !ok {
		return nil, h.noMembersError()
	}
	key, err := admitter.SSHPublicKey()
	if err != nil {
		return nil, &wire.Error{Code: wire.CodeRefused, Message: err.Error()}
	}
	access := wire.SSHAccess{PublicKey: key, URIs: []string{}}
	hosts := h.Planner.State().Whole().Hosts
	for i := range hosts {
		if strings.HasPrefix(hosts[i].URI, "qemu+ssh://") {
			access.URIs = append(access.URIs, hosts[i].URI)
		}
	}
	return respond(access)
}

// knownHost matches one host in a known_hosts file, but no pattern, list or marker.
var knownHost = lazy.Regexp(`^([a-z0-9_.:%-]+|\[[a-z0-9_.:%-]+\]:[0-9]{1,5})$`)

func (h *Handler) trustHost(ctx context.Context, req *in[wire.HostKeys]) (*out[struct{}], error) {
	trusted := &state.HostKeys{Host: strings.ToLower(req.Body.Host)}
	if !knownHost().MatchString(trusted.Host) {
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf("%q is not one host", req.Body.Host)}
	}
	for _, text := range req.Body.Keys {
		key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(text))
		if err != nil {
			return nil, &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf("%.40q is no public SSH key", text)}
		}
		trusted.Keys = append(trusted.Keys, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))))
	}
	return &out[struct{}]{}, h.proposeEnroll(ctx, state.Enroll{HostKeys: trusted})
}
