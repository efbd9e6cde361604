package clients

import (
	"testing"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// gopherLogin logs a user in with gophercloud.
func gopherLogin(t testing.TB, u *cloudtest.User) *gophercloud.ProviderClient {
	t.Helper()
	provider, err := openstack.NewClient(u.URL + "/identity/v3")
	if err != nil {
		t.Fatal(err)
	}
	provider.HTTPClient = *u.Cluster.HTTP
	if err := openstack.Authenticate(t.Context(), provider, gophercloud.AuthOptions{
		Username: u.ID, Password: u.Token, DomainName: "Default", TenantName: u.Project,
	}); err != nil {
		t.Fatal(err)
	}
	return provider
}

// gopher logs a user in and returns the client of one service, as in gopher(t, u, openstack.NewComputeV2).
func gopher(
	t testing.TB, u *cloudtest.User,
	service func(*gophercloud.ProviderClient, gophercloud.EndpointOpts) (*gophercloud.ServiceClient, error),
) *gophercloud.ServiceClient {
	t.Helper()
	client, err := service(gopherLogin(t, u), gophercloud.EndpointOpts{Region: "RegionOne"})
	if err != nil {
		t.Fatal(err)
	}
	return client
}
