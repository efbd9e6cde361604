package clients

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func TestServerWithTPM(t *testing.T) {
	t.Parallel()
	admin := novaUser{cloudtest.Shared(t).NewAdmin(t, "sealed"), t, "2.61"}
	admin.do(200, "POST /flavors", `{"flavor": {"id": "sealed", "name": "sealed", "vcpus": 1, "ram": 64, "disk": 1,
		"os-flavor-access:is_public": false}}`)
	const specs = "/flavors/sealed/os-extra_specs"
	admin.do(400, "POST "+specs, `{"extra_specs": {"hw:tpm_version": "3"}}`)
	admin.do(200, "POST "+specs, `{"extra_specs": {"hw:tpm_version": "2.0", "os:secure_boot": "required"}}`)
	admin.launch(400, "sealed", "") // The image boots by BIOS.
	admin.do(200, "POST /flavors", `{"flavor": {"id": "unsealed", "name": "unsealed", "vcpus": 1, "ram": 128, "disk": 1,
		"os-flavor-access:is_public": false}}`)
	plain := admin.launch(202, "unsealed", "")
	admin.await(plain, "ACTIVE")
	admin.says(400, "doesn't fit the image", "POST /servers/"+plain+"/action", `{"resize": {"flavorRef": "sealed"}}`)
	admin.do(204, "DELETE /servers/"+plain, "")
	admin.do(202, "DELETE /flavors/unsealed", "")
	admin.do(200, "DELETE "+specs+"/os:secure_boot", "")
	server := admin.launch(202, "sealed", "")
	admin.await(server, "ACTIVE")
	admin.do(202, "POST /servers/"+server+"/action", `{"shelve": null}`)
	admin.await(server, "SHELVED_OFFLOADED")
	admin.do(204, "DELETE /servers/"+server, "")
	admin.do(202, "DELETE /flavors/sealed", "")
}
