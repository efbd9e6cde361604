package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// doomedHosts are the hosts that checkDeadHosts cuts off.
const doomedHosts = `
host "bare" { uri = "sim://bare" }
host "bmc" {
  for_each = { good = 1, stuck = 1 }
  name     = each.key
  uri      = "sim://${each.key}"
  fence { agent = "fence_ipmilan" }
}
pool "local" { path = "/srv/local" }
flavor "local" {
  vcpus       = 1
  ram         = 512
  disk        = 1
  extra_specs = { "novaplan:pool" = "local" }
}
quota "admin" { pools = [pool.vms, pool.local] }
`

func actionOn(id string) string { return "POST /servers/" + id + "/action" }

func checkDeadHosts(t *testing.T, admin, u novaUser, sh *cloudtest.Shell) {
	c := admin.Cluster
	c.Apply(t, "fleet", cloudtest.Fleet+doomedHosts)
	launch := func(flavor, host string) string {
		id := admin.launch(202, admin.idOf("flavors", flavor), `, "availability_zone": ":`+host+`"`)
		admin.await(id, "ACTIVE")
		return id
	}
	onBare, onStuck, local := launch("m1.tiny", "bare"), launch("m1.tiny", "stuck"), launch("local", "good")
	first, second := launch("m1.tiny", "good"), launch("m1.tiny", "good")
	const evacuate, forceDown = `{"evacuate": {}}`, "PUT /os-services/force-down"
	down := func(host string) string {
		return `{"host": "` + host + `", "binary": "nova-compute", "forced_down": true}`
	}
	admin.says(400, "still in use", actionOn(first), evacuate)
	admin.do(202, actionOn(first), `{"os-resetState": {"state": "error"}}`) // The evacuation must end it.
	admin.at("2.11").says(409, "is not off", forceDown, down("good"))
	admin.at("2.11").says(409, "is not off", forceDown, down("bare"))

	c.RestartWithFaults(t, "down bare; cut good; cut stuck; switch stuck stuck")
	operator := novaUser{c.NewUserWith(t, "admin", "-role", "operator"), t, "2.14"}
	operator.do(403, actionOn(first), evacuate)
	operator.do(403, forceDown, down("good"))
	u.at("2.11").do(403, forceDown, down("good"))
	for version, fields := range map[string]string{
		"2.1": ``, "2.13": `"onSharedStorage": true, "adminPass": "x"`, "2.14": `"onSharedStorage": true`,
		"2.28": `"force": false`, "2.29": `"host": "kvm-a", "force": true`, "2.68": `"force": false`,
		"2.53": `"host": "good"`,
	} {
		admin.at(version).do(400, actionOn(first), `{"evacuate": {`+fields+`}}`)
	}
	admin.do(404, actionOn(first), `{"evacuate": {"host": "nobody"}}`)
	admin.says(409, "on_host_loss", actionOn(local), evacuate)
	admin.says(200, `"forced_down":false`, "GET /os-services?host=good", "") // No refusal has cut its power.
	admin.says(400, "no fence device", actionOn(onBare), evacuate)
	admin.says(400, "could not be fenced", actionOn(onStuck), evacuate)
	admin.at("2.11").do(409, forceDown, down("stuck"))

	recoverAsMasakari(admin, "good", first)
	admin.says(409, "on_host_loss", actionOn(local), evacuate)
	admin.at("2.1").says(200, `"adminPass":null`, actionOn(second), `{"evacuate": {"onSharedStorage": true}}`)
	admin.await(second, "ACTIVE")

	sh.Run("--os-compute-api-version 2.11 compute service set --down bare nova-compute")
	admin.says(200, `"status":"enabled"`, "GET /os-services?host=bare", "")
	// A Shell keeps the microversion of its first command. Release 6.0 of the client crashes on any successful answer.
	out, err := admin.OpenStack(t, "--os-compute-api-version=2.29", "server", "evacuate", "--host=kvm-b", onBare).
		CombinedOutput()
	if err != nil && !strings.Contains(string(out), "'TupleWithMeta' object has no attribute") {
		t.Fatalf("server evacuate: %v: %s", err, out)
	}
	if r := admin.await(onBare, "ACTIVE"); r.Text("server", "OS-EXT-SRV-ATTR:host") != "kvm-b" {
		t.Errorf("not on kvm-b: %s", r.Body)
	}
	sh.Run("--os-compute-api-version 2.53 compute service set --enable --up good nova-compute")
	cloudtest.Eventually(t, func() error {
		if r := admin.do(200, "GET /os-services?host=good", ""); r.Text("services", 0, "state") != "up" {
			return fmt.Errorf("not up: %s", r.Body)
		}
		return nil
	})
	follower := *admin.User
	follower.URL = c.URL(t)
	r := follower.Do(t, 200, "POST /v1/host/unfence", `{"address": "host.bare"}`,
		"Authorization", "Bearer "+admin.Token)
	if !strings.Contains(string(r.Body), `"stage":"returning"`) {
		t.Errorf("through a follower: %s", r.Body)
	}
}

// recoverAsMasakari sends the requests of Masakari's host-failure flow for one server.
func recoverAsMasakari(admin novaUser, host, id string) {
	service := admin.do(200, "GET /os-services?binary=nova-compute&host="+host, "").Text("services", 0, "id")
	admin.do(200, "PUT /os-services/"+service, `{"status": "disabled", "disabled_reason": "host failure"}`)
	admin.says(200, id, "GET /servers/detail?all_tenants=True&host="+host, "")
	admin.do(202, actionOn(id), `{"lock": null}`)
	for range 2 { // The second round comes too late, as it does when novaplan evacuates by itself.
		admin.do(202, actionOn(id), `{"os-resetState": {"state": "error"}}`)
		admin.do(200, actionOn(id), `{"evacuate": {}}`)
		admin.do(200, actionOn(id), `{"evacuate": {}}`)
		if r := admin.await(id, "ACTIVE"); r.Text("server", "OS-EXT-SRV-ATTR:hypervisor_hostname") == host {
			admin.t.Fatalf("it hasn't moved: %s", r.Body)
		}
	}
	admin.do(202, actionOn(id), `{"unlock": null}`)
	admin.says(200, `"action":"evacuate"`, "GET /servers/"+id+"/os-instance-actions", "")
	r := admin.do(200, "GET /os-migrations?migration_type=evacuation", "")
	if r.Text("migrations", 0, "status") != "done" || r.Get("migrations", 1) != nil {
		admin.t.Errorf("want one evacuation: %s", r.Body)
	}
}
