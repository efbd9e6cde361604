package clients

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// createInNeutron makes a resource, checks that it reads back as sent, and returns its id. Each field is compact JSON.
func createInNeutron(t *testing.T, u *cloudtest.User, kind string, fields ...string) string {
	t.Helper()
	path := neutronAPI + strings.ReplaceAll(kind, "_", "-") + "s"
	id := u.Do(t, 201, "POST"+path, fmt.Sprintf("{%q: {%s}}", kind, strings.Join(fields, ","))).Text(kind, "id")
	read := string(u.Do(t, 200, "GET"+path+"/"+id, "").Body)
	for _, field := range fields {
		if !strings.Contains(read, field) {
			t.Errorf("%s is not in %s", field, read)
		}
	}
	return id
}

func TestNetworksOfProjects(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, other := c.NewUser(t, "vlans"), c.NewUser(t, "vlans-stranger")
	network := createInNeutron(t, u, "network", `"name":"Back end"`, `"description":"ours"`)
	on, nic := `"network_id":"`+network+`"`, `, "networks": [{"uuid": "`+network+`"}]`
	u.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, u, nic))
	for fields, status := range map[string]int{
		`"cidr": "10.7.0.0"`: 400, `"cidr": "224.0.0.0/24"`: 400, `"ip_version": 6`: 400, `"gateway_ip": "x"`: 400,
		`"gateway_ip": "10.7.0.255"`: 400, `"dns_nameservers": ["x"]`: 400, `"host_routes": [{}]`: 400,
		`"allocation_pools": [{"start": "10.7.0.9", "end": "10.7.1.9"}]`: 400,
		`"allocation_pools": [{"start": "10.7.0.1", "end": "10.7.0.9"}]`: 409,
	} {
		u.Do(t, status, "POST"+neutronAPI+"subnets",
			`{"subnet": {"cidr": "10.7.0.0/24", "ip_version": 4, `+on+`, `+fields+`}}`)
	}
	six := createInNeutron(t, u, "subnet", on, `"cidr":"fd07::/64"`, `"ip_version":6`, `"gateway_ip":null`)
	subnet := createInNeutron(t, u, "subnet", on, `"cidr":"10.7.0.0/24"`, `"ip_version":4`, `"enable_dhcp":false`,
		`"allocation_pools":[{"start":"10.7.0.5","end":"10.7.0.8"}]`, `"dns_nameservers":["10.7.0.3","10.7.0.2"]`,
		`"host_routes":[{"destination":"10.8.0.0/16","nexthop":"10.7.0.4"}]`)
	ports := func(n int) string { return `{"ports": [` + strings.Repeat(",{"+on+"}", n)[1:] + `]}` }
	u.Do(t, 409, "POST"+neutronAPI+"ports", ports(5))
	port := u.Do(t, 201, "POST"+neutronAPI+"ports", ports(2)).Text("ports", 1, "id")
	other.Do(t, 404, "POST"+neutronAPI+"ports", ports(1))
	u.Do(t, 200, "PUT"+neutronAPI+"ports/"+port, `{"port": {"admin_state_up": false}}`)
	u.Do(t, 409, "POST"+serversAPI, bodyOfServer(t, u, `, "networks": [{"port": "`+port+`"}]`))
	group := createInNeutron(t, u, "security_group", `"name":"web"`)
	createInNeutron(t, u, "security_group_rule", `"security_group_id":"`+group+`"`, `"direction":"ingress"`,
		`"ethertype":"IPv6"`, `"protocol":"icmp"`, `"remote_ip_prefix":"FD07::9/64"`)
	for kind, id := range map[string]string{"networks": network, "subnets": six, "ports": port, "security_groups": group} {
		path := neutronAPI + strings.ReplaceAll(kind, "_", "-")
		u.Do(t, 200, "PUT"+path+"/"+id+"/tags", `{"tags": ["b", "a"]}`)
		u.Do(t, 201, "PUT"+path+"/"+id+"/tags/c", "")
		u.Do(t, 204, "DELETE"+path+"/"+id+"/tags/b", "")
		other.Do(t, 404, "DELETE"+path+"/"+id+"/tags", "")
		awaitField(t, u, "[map[tags:[a c]]]", "GET"+path+"?tags=a,c&not-tags-any=b&fields=tags", kind)
	}

	server := bootServer(t, u, nic)
	awaitField(t, u, "[map[name:default]]", "GET"+serversAPI+server, "server", "security_groups")
	awaitField(t, u, fmt.Sprintf("[map[ip_address:10.7.0.5 subnet_id:%s] map[ip_address:fd07::1 subnet_id:%s]]",
		subnet, six), "GET"+neutronAPI+"ports?device_id="+server, "ports", 0, "fixed_ips")
	u.Do(t, 409, "DELETE"+neutronAPI+"subnets/"+subnet, "")
	u.Do(t, 409, "DELETE"+neutronAPI+"networks/"+network, "")
	u.Do(t, 501, "POST"+neutronAPI+"routers", `{"router": {}}`)
	awaitField(t, u, "Back end", "GET /compute/v2.1/os-tenant-networks/"+network, "network", "label")
	u.Do(t, 404, "GET /compute/v2.1/os-networks", "", at("2.36")...)
	for _, status := range []int{200, 400} {
		u.Do(t, status, "POST /compute/v2.1/os-security-group-rules", `{"security_group_rule": {"parent_group_id": "`+
			group+`", "ip_protocol": "tcp", "from_port": 22, "to_port": 22}}`)
	}

	exporter{u, t}.handOver()
	awaitField(t, u, subnet, "GET"+neutronAPI+"ports/"+port, "port", "fixed_ips", 0, "subnet_id")
}

func TestACrowdOfNetworksStaysWithinItsQuota(t *testing.T) {
	t.Parallel()
	admin := cloudtest.Shared(t).NewAdmin(t, "vlans-crowd")
	var crowd sync.WaitGroup
	statuses := make([]int, 6)
	for i := range statuses {
		crowd.Go(func() { statuses[i] = admin.Try(t, "POST"+neutronAPI+"networks", `{"networks": [{}, {}]}`).Status })
	}
	crowd.Wait()
	all, vlans := admin.Do(t, 200, "GET"+neutronAPI+"networks?shared=false", ""), map[any]bool{}
	for i := 0; all.Get("networks", i) != nil; i++ {
		vlans[all.Get("networks", i, "provider:segmentation_id")] = true
	}
	if len(vlans) != 10 || slices.Max(statuses) != 409 {
		t.Errorf("the answers are %v, and the VLANs %v", statuses, vlans)
	}
}
