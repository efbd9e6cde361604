package daemon

import (
	"errors"
	"net/http"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
)

const hostStackText = `
host "kvm1" { uri = "sim://kvm1" }
flavor "small" {
  vcpus = 1
  ram   = "512MiB"
  disk  = "5GiB"
}
image "debian" { source = "https://images.example.org/debian-13.qcow2" }
network "lan" { bridge = "br0" }
`

const instanceText = `
instance "web" {
  flavor = flavor.small
  image  = image.debian
  nic { network = network.lan }
}
`

func (s *servers) upload(c *client.Client, text string) error {
	files := wire.Written{Files: map[string]string{"main.np.hcl": text}}
	p, err := c.Plan(s.t.Context(), wire.PlanRequest{Written: files})
	if err != nil {
		return err
	}
	return c.Apply(s.t.Context(), wire.ApplyRequest{Written: files, Base: p.Base, Digest: p.Digest},
		func(wire.Event) error { return nil })
}

// TestCertificateOfAStack uploads a tenant's folder, and checks that no member takes its certificate for more.
func TestCertificateOfAStack(t *testing.T) {
	t.Parallel()
	s := newServers(t)
	s.until("the hosts are applied", func() error { return s.upload(s.admin, hostStackText+instanceText) })
	s.issue(pki.Request{Name: "bob", Role: pki.Operator, Stack: "shop"})
	for _, address := range s.addresses {
		bob := s.client(client.Remote{
			ClientCert: s.file("client-bob.pem"), ClientKey: s.file("client-bob-key.pem"), Addresses: []string{address},
		})
		s.until("the tenant is applied", func() error {
			return s.upload(bob, `novaplan { stack = "shop" }`+instanceText)
		})
		status, err := bob.Status(t.Context(), wire.StatusRequest{})
		if err != nil || len(status.Instances) != 1 || status.Instances[0].Address != "shop/instance.web" {
			t.Errorf("%s: %+v, %v", address, status, err)
		}
		if e, ok := errors.AsType[*wire.Error](s.upload(bob, hostStackText)); !ok || e.Code != wire.CodeForbidden {
			t.Errorf("%s takes the host stack's folder from a tenant: %v", address, e)
		}
		transport := &http.Transport{TLSClientConfig: s.conf("client-bob"), DisableKeepAlives: true}
		resp, err := (&http.Client{Transport: transport}).Get("https://" + address + "/metrics")
		if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s: metrics: %v, %v", address, resp, err)
		}
	}
}
