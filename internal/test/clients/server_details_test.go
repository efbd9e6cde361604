package clients

import (
	"bytes"
	"crypto/rsa"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func TestDetailsOfAServerReadBack(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	u, admin := novaUser{c.NewUser(t, "details"), t, "2.78"}, novaUser{c.NewAdmin(t, "admin"), t, "2.78"}
	tiny := u.idOf("flavors", "m1.tiny")
	for _, bad := range []string{
		`"accessIPv4": "::1"`, `"accessIPv6": "192.0.2.1"`, `"metadata": {"a": null}`, `"metadata": {"a/b": ""}`,
		`"availability_zone": "nova"`,
	} {
		u.launch(400, tiny, ", "+bad)
	}
	id := u.launch(202, tiny, `, "networks": "auto", "accessIPv6": "2001:DB8:0:0::1"`)
	server := " /servers/" + id
	mac := u.await(id, "ACTIVE").Text("server", "addresses", "lan", 0, "OS-EXT-IPS-MAC:mac_addr")
	u.says(200, `"2001:db8::1"`, "GET"+server, "")
	u.at("2.74").says(200, `"lan":[{"addr"`, "PUT"+server, `{"server": {}}`)
	u.says(200, `"nodes":[]`, "GET"+server+"/topology", "")
	u.says(200, `["a","b"]`, "PUT"+server+"/tags", `{"tags": ["b", "a", "b"]}`)
	u.do(404, "DELETE"+server+"/tags/", "")
	u.do(200, "GET /servers/", "")
	u.says(200, `{"servers":[]}`, "GET /servers?limit=0", "")
	for _, bad := range []string{"status=on", "locked=maybe", "changes-since=2030-01-01&changes-before=2029-01-01"} {
		u.do(400, "GET /servers?"+bad, "")
	}
	if r := u.Do(t, 200, "GET /compute/v2/servers/"+id, "", at("2.78")...); r.Get("server", "tags") != nil {
		t.Errorf("v2.0 has microversions: %s", r.Body)
	}

	u.do(403, "GET"+server+"/diagnostics", "")
	admin.at("2.47").says(200, `"memory":524288`, "GET"+server+"/diagnostics", "")
	if r := admin.do(200, "GET"+server+"/diagnostics", ""); r.Get("nic_details", 0, "mac_address") != mac ||
		r.Get("memory_details", "maximum") != 512.0 || r.Get("cpu_details", 0, "time") == nil {
		t.Errorf("diagnostics: %s", r.Body)
	}

	u.do(202, actionOn(id),
		`{"resize": {"OS-DCF:diskConfig": "AUTO", "flavorRef": "`+u.idOf("flavors", "m1.small")+`"}}`)
	if r := u.await(id, "VERIFY_RESIZE"); r.Text("server", "OS-DCF:diskConfig") != "AUTO" {
		t.Errorf("after a resize: %s", r.Body)
	}
	newNova(t, u.User).delete(id)
	u.says(200, `"delete"`, "GET"+server+"/os-instance-actions", "")
	u.at("2.20").do(404, "GET"+server+"/os-instance-actions", "")
	novaUser{c.NewUser(t, "details-other"), t, "2.78"}.do(404, "GET"+server+"/os-instance-actions", "")
}

func TestCertificateAsKeypair(t *testing.T) {
	t.Parallel()
	u := novaUser{cloudtest.Shared(t).NewUser(t, "winrm"), t, "2.2"}
	made := u.do(201, "POST /os-keypairs", `{"keypair": {"name": "k", "type": "x509"}}`)
	file, _ := base64.StdEncoding.DecodeString(made.Text("keypair", "private_key"))
	key, cert, err := pkcs12.Decode(file, "")
	if err != nil {
		t.Fatal(err)
	}
	shown := u.do(200, "GET /os-keypairs/k", "")
	public, _ := pem.Decode([]byte(shown.Text("keypair", "public_key")))
	if public == nil || !bytes.Equal(public.Bytes, cert.Raw) ||
		!key.(*rsa.PrivateKey).PublicKey.Equal(cert.PublicKey) || shown.Text("keypair", "type") != "x509" {
		t.Errorf("the private key isn't that of %s", shown.Body)
	}
	u.await(u.launch(202, u.idOf("flavors", "m1.tiny"), `, "key_name": "k"`), "ACTIVE")
	exporter{u.User, t}.handOver()
}

func TestSettingsOfTheWholeFleet(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet+`quota "*" { vcpus = 50 }`)
	admin, u := novaUser{c.NewAdmin(t, "admin"), t, "2.57"}, novaUser{c.NewUser(t, "shop"), t, "2.57"}
	const class, group = "PUT /os-quota-class-sets/default", `{"server_group": {"name": "g", "policies": ["affinity"]}}`
	const limits = `{"quota_class_set": {"instances": 1, "server_groups": 0, "metadata_items": 129}}`
	u.do(403, class, limits)
	admin.says(200, `"cores":50`, class, limits)
	admin.says(409, "main.np.hcl", class, `{"quota_class_set": {"cores": 60}}`)
	tiny, items := u.idOf("flavors", "m1.tiny"), `, "metadata": {"a": ""`
	for i := range 128 {
		items += fmt.Sprintf(`, "%d": ""`, i)
	}
	u.launch(403, tiny, items+`, "b": ""}`)
	u.launch(202, tiny, items+"}")
	u.launch(403, tiny, "")
	u.do(403, "POST /os-server-groups", group)
	admin.do(200, "PUT /os-quota-sets/"+u.projectID(), `{"quota_set": {"instances": 2, "server_groups": -1}}`)
	u.launch(202, tiny, "")
	u.do(200, "POST /os-server-groups", group)

	admin.at("2.42").do(200, "PUT /os-hosts/kvm-a", `{"status": "disable"}`)
	admin.says(200, `"status":"disabled"`, "GET /os-services?host=kvm-a", "")
}
