package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// ownNetwork makes a network with the subnet 10.6.0.0/24, and returns its id.
func ownNetwork(t *testing.T, u *cloudtest.User, fields ...string) string {
	t.Helper()
	id := createInNeutron(t, u, "network", fields...)
	createInNeutron(t, u, "subnet", `"network_id":"`+id+`"`, `"cidr":"10.6.0.0/24"`, `"ip_version":4`)
	return id
}

// exportedText hands a project over to a folder, checks that the guests are as that says, and returns its text.
func exportedText(t *testing.T, u *cloudtest.User) string {
	t.Helper()
	exporter{u, t}.handOver()
	var words []string
	for _, file := range orFatal(filepath.Glob(filepath.Join(u.Cluster.Dir, u.Project, "*.hcl")))(t) {
		words = append(words, strings.Fields(string(orFatal(os.ReadFile(file))(t)))...)
	}
	return strings.Join(words, " ")
}

func TestPortsOnAProjectsOwnNetwork(t *testing.T) {
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "vlans-pairs")
	network := ownNetwork(t, u)
	on := `"network_id":"` + network + `"`
	create := func(status int, fields string) cloudtest.Response {
		t.Helper()
		return u.Do(t, status, "POST"+neutronAPI+"ports", `{"port": {`+on+`, `+fields+`}}`)
	}
	update := func(status int, port, fields string) cloudtest.Response {
		t.Helper()
		return u.Do(t, status, "PUT"+neutronAPI+"ports/"+port, `{"port": {`+fields+`}}`)
	}
	const pairs = `"allowed_address_pairs": `
	for fields, status := range map[string]int{
		pairs + `[{"ip_address": "10.6.0.9/24"}]`: 400, pairs + `[{"ip_address": "10.6.0.9 10.6.0.8"}]`: 400,
		pairs + `[{}]`: 400, pairs + `[{"ip_address": "fd00::1"}, {"ip_address": "FD00::1"}]`: 400,
		pairs + `[{"ip_address": "10.6.0.9", "mac_address": "00:00:5e:00:01:01"}]`: 501,
		pairs + `[{"ip_address": "10.6.0.9"}], "port_security_enabled": false`:     409,
		`"mac_address": "01:00:5e:00:00:01"`:                                       400,
		`"mac_address": "fe:00:00:00:00:01"`:                                       400,
	} {
		create(status, fields)
	}

	// Neither a port nor a server is assigned what a pair names.
	node := create(201, `"mac_address": "00:50:56:AA:00:01", `+pairs+
		`[{"ip_address": "10.6.0.2"}, {"ip_address": "10.6.0.224/28"}, {"ip_address": "10.6.0.240/28"}]`,
	).Text("port", "id")
	create(409, `"mac_address": "00:50:56:aa:00:01"`)
	if ip := create(201, `"name": "next"`).Text("port", "fixed_ips", 0, "ip_address"); ip != "10.6.0.223" {
		t.Errorf("the next port has %s", ip)
	}
	update(200, node, `"mac_address": "00:50:56:aa:00:02"`)
	first := bootServer(t, u, `, "networks": [{"port": "`+node+`"}]`)
	second := bootServer(t, u, `, "networks": [{"uuid": "`+network+`"}]`)
	ofSecond := "GET" + neutronAPI + "ports?device_id=" + second
	awaitField(t, u, "10.6.0.3", ofSecond, "ports", 0, "fixed_ips", 0, "ip_address")
	awaitField(t, u, "map[ip_address:10.6.0.2 mac_address:00:50:56:aa:00:02]",
		"GET"+neutronAPI+"ports?device_id="+first, "ports", 0, "allowed_address_pairs", 0)
	update(409, node, `"mac_address": "00:50:56:aa:00:03"`)

	// The port of a running server is edited, as by Kubernetes' route controller.
	port := u.Do(t, 200, ofSecond, "").Text("ports", 0, "id")
	update(409, port, `"port_security_enabled": false`)
	update(200, port, `"port_security_enabled": false, "security_groups": []`)
	awaitIdleServer(t, u, serversAPI+second)
	awaitField(t, u, "false", ofSecond, "ports", 0, "port_security_enabled")
	r := update(200, port, `"port_security_enabled": true, `+pairs+`[{"ip_address": "10.233.64.0/24"}]`)
	if r.Text("port", "allowed_address_pairs", 0, "ip_address") != "10.233.64.0/24" ||
		r.Get("port", "security_groups", 0) == nil {
		t.Errorf("%s", r.Body)
	}

	// A router has the gateway's address, and stays filtered on the fleet's network.
	inside := create(201, `"port_security_enabled": false, "fixed_ips": [{"ip_address": "10.6.0.1"}]`).Text("port", "id")
	create(409, `"fixed_ips": [{"ip_address": "10.6.0.1"}]`)
	router := bootServer(t, u, fmt.Sprintf(`, "networks": [{"uuid": %q}, {"port": %q}]`,
		newNova(t, u).idOf("networks", "lan"), inside))
	awaitField(t, u, "true", "GET"+neutronAPI+"ports?device_id="+router+"&network_id="+
		newNova(t, u).idOf("networks", "lan"), "ports", 0, "port_security_enabled")
	subnet := u.Do(t, 200, "GET"+neutronAPI+"networks/"+network, "").Text("network", "subnets", 0)
	u.Do(t, 200, "PUT"+neutronAPI+"subnets/"+subnet, `{"subnet": {"dns_nameservers": ["10.6.0.1"]}}`)

	// A network may have no port security by default.
	open := ownNetwork(t, u, `"port_security_enabled":false`)
	u.Do(t, 200, "POST"+serversAPI+first+"/os-interface", `{"interfaceAttachment": {"net_id": "`+open+`"}}`)
	bootServer(t, u, `, "networks": [{"uuid": "`+open+`"}]`)
	awaitField(t, u, "[map[port_security_enabled:false] map[port_security_enabled:false]]",
		"GET"+neutronAPI+"ports?fields=port_security_enabled&network_id="+open, "ports")

	text := exportedText(t, u)
	for _, want := range []string{
		`allowed_addresses = ["10.233.64.0/24"]`, `"10.6.0.224/28"`,
		`fixed_ip = "10.6.0.1"`, `mac = "00:50:56:aa:00:02"`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%s is not in %s", want, text)
		}
	}
}

func TestCommandsForPortFilters(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "vlans-commands")
	ownNetwork(t, u, `"name":"back"`)
	sh := u.Shell(t)
	sh.Run("port create --network back --fixed-ip ip-address=10.6.0.1 --disable-port-security gateway")
	sh.Run("port create --network back --allowed-address ip-address=10.6.0.5 node")
	sh.Run("port set --allowed-address ip-address=10.233.64.0/18 node")
	pairs := "GET" + neutronAPI + "ports?name=node"
	awaitField(t, u, "10.233.64.0/18", pairs, "ports", 0, "allowed_address_pairs", 1, "ip_address")
	sh.Run("port set --no-allowed-address --no-security-group --disable-port-security node")
	awaitField(t, u, "false", pairs, "ports", 0, "port_security_enabled")
}

func TestPortsOnTheFleetsNetworkStayFiltered(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, admin := c.NewUser(t, "no-pairs"), c.NewAdmin(t, "no-pairs-admin")
	lan := newNova(t, u).idOf("networks", "lan")
	ofServer := u.Do(t, 200, "GET"+neutronAPI+"ports?device_id="+bootServer(t, u, ""), "")
	create := func(as *cloudtest.User, status int, fields string) {
		t.Helper()
		as.Do(t, status, "POST"+neutronAPI+"ports", `{"port": {"network_id": "`+lan+`", `+fields+`}}`)
	}
	for _, as := range []*cloudtest.User{u, admin} {
		for _, fields := range []string{
			`"allowed_address_pairs": [{"ip_address": "10.20.0.1"}]`,
			`"port_security_enabled": false, "security_groups": []`,
		} {
			create(as, 403, fields)
			as.Do(t, 403, "PUT"+neutronAPI+"ports/"+ofServer.Text("ports", 0, "id"), `{"port": {`+fields+`}}`)
		}
		create(as, 400, `"fixed_ips": [{"ip_address": "10.20.0.1"}]`)
	}
	create(u, 403, `"mac_address": "00:50:56:bb:00:01"`)
	create(admin, 409, `"mac_address": "`+ofServer.Text("ports", 0, "mac_address")+`"`)
	create(admin, 201, `"mac_address": "00:50:56:bb:00:01"`)
}
