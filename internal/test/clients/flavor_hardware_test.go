package clients

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func TestExtraSpecsAreCombinedWhenAServerGetsThem(t *testing.T) {
	t.Parallel()
	admin := novaUser{cloudtest.Shared(t).NewAdmin(t, "cells-admin"), t, "2.61"}
	for _, name := range []string{"cells", "no-cells"} {
		admin.do(200, "POST /flavors", fmt.Sprintf(`{"flavor": {"id": %q, "name": %[1]q, "vcpus": 1, "ram": 64,
			"disk": 1, "os-flavor-access:is_public": false}}`, name))
	}
	server := admin.launch(202, "no-cells", "")
	admin.await(server, "ACTIVE")
	const specs = " /flavors/cells/os-extra_specs"
	admin.says(400, "want shared, dedicated or mixed", "POST"+specs, `{"extra_specs": {"hw:cpu_policy": "own"}}`)
	for key, value := range map[string]string{
		"hw:numa_nodes": "2", "hw:cpu_policy": "mixed", "hw:cpu_cores": "2", "pci_passthrough:alias": "none:1",
	} {
		admin.do(200, "POST"+specs, fmt.Sprintf(`{"extra_specs": {%q: %q}}`, key, value))
		admin.launch(400, "cells", "")
		admin.says(400, "request for hardware", "POST /servers/"+server+"/action", `{"resize": {"flavorRef": "cells"}}`)
		admin.do(200, "DELETE"+specs+"/"+key, "")
	}
	admin.do(200, "POST"+specs, `{"extra_specs": {"hw:numa_nodes": 1}}`)
	admin.await(admin.launch(202, "cells", ""), "ACTIVE")
}
