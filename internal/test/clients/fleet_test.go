package clients

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/aggregates"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/availabilityzones"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/hypervisors"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/limits"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/quotasets"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/services"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/usage"
	"github.com/gophercloud/gophercloud/v2/pagination"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

func TestGophercloudReadsTheFleet(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	admin, u := novaUser{c.NewAdmin(t, "fleet-admin"), t, "2.53"}, novaUser{c.NewUser(t, "fleet-user"), t, "2.1"}
	client := gopher(t, admin.User, openstack.NewComputeV2)
	for _, client.Microversion = range []string{"2.1", "2.37", "2.53", "2.87"} {
		hosts := allOf(t, hypervisors.List(client, nil), hypervisors.ExtractHypervisors)
		one, err := hypervisors.Get(t.Context(), client, hosts[0].ID).Extract()
		if err != nil || len(hosts) != 3 || one.HypervisorHostname != "kvm-a" || one.VCPUs != 256 ||
			one.MemoryMB != 1<<20 || one.CPUInfo.Arch == "" || one.HypervisorVersion == 0 {
			t.Errorf("%s: %v, %+v", client.Microversion, err, hosts)
		}
		all := allOf(t, services.List(client, services.ListOpts{Binary: "nova-compute"}), services.ExtractServices)
		if len(all) != 3 || all[0].ID != hosts[0].Service.ID || all[2].Zone != "west" {
			t.Errorf("%s: services %+v", client.Microversion, all)
		}
	}
	if s, err := hypervisors.GetStatistics(t.Context(), client).Extract(); err != nil || s.VCPUs != 3*256 {
		t.Errorf("statistics: %v, %+v", err, s)
	}
	zones := allOf(t, availabilityzones.ListDetail(client), availabilityzones.ExtractAvailabilityZones)
	if len(zones) != 3 || !zones[0].Hosts["kvm-b"]["nova-compute"].Active || zones[1].ZoneName != "internal" {
		t.Errorf("zones: %+v", zones)
	}
	made, err := aggregates.Create(t.Context(), client, aggregates.CreateOpts{Name: "g", AvailabilityZone: "east"}).
		Extract()
	if err != nil {
		t.Fatal(err)
	}
	path := fmt.Sprint(" /os-aggregates/", made.ID)
	admin.says(409, "main.np.hcl, line", "POST"+path+"/action", `{"add_host": {"host": "kvm-c"}}`)
	admin.do(404, "POST"+path+"/action", `{"add_host": {"host": "nobody"}}`)
	admin.do(400, "POST"+path+"/action", `{"set_metadata": {"metadata": {"cpu_allocation_ratio": "2"}}}`)
	admin.do(409, "POST /os-aggregates", `{"aggregate": {"name": "g"}}`)
	admin.do(400, "GET /os-aggregates/g", "")
	novaUser{c.NewUserWith(t, "fleet-viewer", "-role", "viewer"), t, "2.1"}.do(403, "DELETE"+path, "")
	admin.do(200, "DELETE"+path, "")
	admin.do(404, "GET"+path, "")
	admin.do(400, "GET /os-hypervisors/1", "")
	admin.at("2.88").do(404, "GET /os-hypervisors/statistics", "")
	admin.says(200, "hypervisors_links", "GET /os-hypervisors?limit=2", "")
	admin.do(501, "POST /os-floating-ips", "{}")

	u.says(200, `{"hosts":null,"zoneName":"east","zoneState":{"available":true}}`, "GET /os-availability-zone", "")
	for _, path := range []string{
		"os-availability-zone/detail", "os-hypervisors", "os-hypervisors/kvm/servers", "os-services", "os-aggregates",
		"os-hosts", "os-hosts/kvm-a", "os-migrations", "os-simple-tenant-usage",
		"limits?tenant_id=" + admin.projectID(),
		"os-quota-sets/" + admin.projectID(), "os-simple-tenant-usage/" + admin.projectID(),
	} {
		u.do(403, "GET /"+path, "")
	}
}

func TestQuotasAndUsage(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	admin, u := novaUser{c.NewAdmin(t, "counting"), t, "2.57"}, novaUser{c.NewUser(t, "counted"), t, "2.57"}
	project, tiny, begun := u.projectID(), u.idOf("flavors", "m1.tiny"), time.Now().Add(-time.Hour)
	put, client := "PUT /os-quota-sets/"+project, gopher(t, u.User, openstack.NewComputeV2)
	u.do(403, put, `{"quota_set": {"cores": 9}}`)
	admin.do(400, put, `{"quota_set": {"gigabytes": 9}}`)
	admin.do(400, put, `{"quota_set": {"cores": -2}}`)
	admin.do(200, put, `{"quota_set": {"cores": "2", "server_groups": 0, "metadata_items": 1}}`)
	u.launch(403, tiny, `, "metadata": {"a": "1", "b": "2"}`)
	first, second := u.launch(202, tiny, ""), u.launch(202, tiny, "")
	u.launch(403, tiny, "")
	u.do(403, "POST /os-server-groups", `{"server_group": {"name": "g", "policies": ["affinity"]}}`)
	admin.says(400, "already used", put, `{"quota_set": {"cores": 1}}`)
	admin.do(200, put, `{"quota_set": {"cores": 1, "force": true}}`)
	q, err := quotasets.GetDetail(t.Context(), client, project).Extract()
	if err != nil || q.Cores.Limit != 1 || q.Cores.InUse != 2 || q.RAM.Limit != 16<<20 {
		t.Errorf("the quota: %v, %+v", err, q)
	}
	if l, err := limits.Get(t.Context(), client, nil).Extract(); err != nil || l.Absolute.TotalRAMUsed != 1024 {
		t.Errorf("the limits: %v, %+v", err, l)
	}
	if out := c.Run(t, "stacks"); !strings.Contains(out, "quota set through the API by") {
		t.Errorf("novaplan stacks:\n%s", out)
	}
	admin.do(202, "DELETE /os-quota-sets/"+project, "")
	u.await(u.launch(202, tiny, ""), "ACTIVE")
	limited := novaUser{c.NewUser(t, "limited"), t, "2.1"}.projectID()
	admin.says(409, "main.np.hcl, line", "PUT /os-quota-sets/"+limited, `{"quota_set": {"instances": 9}}`)

	u.await(first, "ACTIVE")
	u.await(second, "ACTIVE")
	u.do(204, "DELETE /servers/"+first, "")
	cloudtest.Eventually(t, func() error {
		got := &usage.TenantUsage{}
		err := usage.SingleTenant(client, project, usage.SingleTenantOpts{Start: new(begun.UTC())}).
			EachPage(t.Context(), func(_ context.Context, page pagination.Page) (_ bool, err error) {
				got, err = usage.ExtractSingleTenant(page)
				return false, err
			})
		for i := 0; err == nil && len(got.ServerUsages) == 3 && i < 3; i++ {
			if s := got.ServerUsages[i]; s.InstanceID == first && s.State == "terminated" && got.TotalHours < 1 &&
				got.TotalMemoryMBUsage > 500*got.TotalHours {
				return nil
			}
		}
		return fmt.Errorf("the usage: %v, %+v", err, got)
	})
	u.says(200, `"tenant_usage":{}`, "GET /os-simple-tenant-usage/"+project+"?start=2001-01-01&end=2001-02-01", "")
}

// TestAdminCommands has a cluster of its own, because it disables and fences hosts.
func TestAdminCommands(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet)
	admin, u := novaUser{c.NewAdmin(t, "admin"), t, "2.53"}, novaUser{c.NewUser(t, "shop"), t, "2.53"}
	sh := admin.Shell(t)
	hostOf := func(id string) string { return admin.await(id, "ACTIVE").Text("server", "OS-EXT-SRV-ATTR:host") }
	sh.Run("aggregate create --property ssd=true fast")
	sh.Expect("kvm-b", "aggregate add host fast kvm-b")
	sh.Run("aggregate set --name ssd --zone east --property tier=1 fast")
	sh.Expect("east", "aggregate list")
	sh.Run("flavor create --id 7 --ram 256 --disk 1 --property aggregate_instance_extra_specs:ssd=true on-ssd")
	sh.Expect("on-ssd", "flavor list")
	server := u.launch(202, "7", "")
	if a, b := hostOf(server), hostOf(u.launch(202, "7", "")); a != "kvm-b" || b != "kvm-b" {
		t.Errorf("servers of the aggregate are on %s and %s", a, b)
	}

	sh.Run("compute service set --disable --disable-reason fans kvm-b nova-compute")
	sh.Expect("fans", "compute service list --long")
	if r := u.await(u.launch(202, "7", ""), "ERROR"); strings.Contains(string(r.Body), "fans") {
		t.Errorf("a tenant is told the reason: %s", r.Body)
	}
	pinned := cloudtest.Fleet +
		"instance \"dns\" {\nflavor = flavor[\"m1.tiny\"]\nimage = image.debian\nhost = host.kvm[\"b\"]\n}\n"
	if _, err := c.TryApply("pinned", pinned); err == nil || !strings.Contains(err.Error(), "through the API by") {
		t.Errorf("the folder's instance on a disabled host: %v", err)
	}
	if out := c.Apply(t, "fleet", cloudtest.Fleet); !strings.Contains(out, "No changes") {
		t.Errorf("the folder's plan isn't empty:\n%s", out)
	}
	c.Apply(t, "fleet", cloudtest.Fleet+
		"aggregate \"all\" {}\nhost \"old\" {\nuri = \"sim://old\"\nmode = \"cordon\"\n}\n")
	if out := c.Run(t, "status"); !strings.Contains(out, "up, disabled") || !strings.Contains(out, ": fans") {
		t.Errorf("novaplan status:\n%s", out)
	}
	sh.Fail("Failed to set service", "compute service set --enable old nova-compute")
	admin.at("2.1").says(409, "main.np.hcl, line", "PUT /os-services/enable",
		`{"host": "old", "binary": "nova-compute"}`)
	sh.Fail("main.np.hcl, line", "aggregate add host all kvm-a")
	sh.Run("--os-compute-api-version 2.53 compute service set --enable kvm-b nova-compute")
	hostOf(u.launch(202, "7", ""))

	sh.Fail("not empty", "aggregate delete ssd")
	sh.Run("aggregate remove host ssd kvm-b")
	sh.Run("aggregate delete ssd")
	sh.Run("flavor delete on-ssd")
	checkAdminReports(t, admin, u, sh)
	checkDeadHosts(t, admin, u, sh)
}

func checkAdminReports(t *testing.T, admin, u novaUser, sh *cloudtest.Shell) {
	sh.Run("quota set --instances 9 --key-pairs 0 shop")
	sh.Expect("9", "quota show -f value -c instances shop")
	u.do(403, "POST /os-keypairs", `{"keypair": {"name": "k"}}`)
	sh.Expect("maxTotalInstances", "limits show --absolute")
	sh.Expect("shop", "usage list")
	sh.Expect("CPU Hours", "usage show --project shop")
	sh.Expect("kvm-c", "hypervisor list --long")
	sh.Expect("256", "hypervisor show kvm-b")
	sh.Expect("running_vms", "hypervisor stats show")
	sh.Expect("kvm-a", "availability zone list --compute --long")
	sh.Expect("(total)", "host show kvm-b")
	sh.Expect("PRIVATE KEY", "keypair create k")
	sh.Expect("ssh-rsa", "keypair show --public-key k")
	sh.Run("keypair delete k")
	sh.Expect("soft-affinity", "--os-compute-api-version 2.64 server group create --policy soft-affinity near")
	sh.Run("server group delete near")

	server := u.launch(202, u.idOf("flavors", "m1.tiny"), "")
	from := admin.await(server, "ACTIVE").Text("server", "OS-EXT-SRV-ATTR:host")
	admin.do(202, "POST /servers/"+server+"/action", `{"os-migrateLive": {"host": null, "block_migration": "auto"}}`)
	admin.await(server, "ACTIVE")
	admin.at("2.59").says(200, `"source_compute":"`+from+`"`,
		"GET /os-migrations?status=completed&migration_type=live-migration", "")
	sh.Expect("completed", "server migration list --server "+server)
}
