package docs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// apiGuide returns the steps of docs/reference/api.md, for a server on a free port.
func apiGuide(t *testing.T) []step {
	t.Helper()
	requireTools(t, "curl", "jq")
	text, err := os.ReadFile(root + "/docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	return session(t, strings.ReplaceAll(string(text), "127.0.0.1:8440", tooltest.ReserveAddress()))
}

// withServer returns steps between those of docs/reference/api.md that start a server and write a spec, and the one
// that ends it.
func withServer(t *testing.T, steps ...step) []step {
	t.Helper()
	guide := apiGuide(t)
	first := slices.IndexFunc(guide, func(s step) bool { return strings.Contains(s.command, "/v1/plan") })
	if first < 0 {
		t.Fatal("docs/reference/api.md plans nothing: the pattern is broken")
	}
	return slices.Concat(guide[:first], steps, guide[len(guide)-1:])
}

// requireTools ends the test if a program is missing.
func requireTools(t *testing.T, programs ...string) {
	t.Helper()
	var missing error
	for _, name := range programs {
		_, err := exec.LookPath(name)
		missing = errors.Join(missing, err)
	}
	if missing != nil {
		tooltest.Missing(t, "clients of the API ("+missing.Error()+")", "install-ci")
	}
}

func apiExample(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(root, "examples", "api", name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// nodeProject returns a copy of examples/api with its tools and the OpenAPI document.
func nodeProject(t *testing.T) string {
	t.Helper()
	requireTools(t, "node", apiExample(t, "node_modules/.bin/redocly"))
	dir, from := t.TempDir(), apiExample(t, "")
	shell(t, dir, "cp '"+from+"'/{client.mjs,package.json,tsconfig.json,redocly.yaml} . && "+
		"ln -s '"+from+"/node_modules' . && novaplan openapi > openapi.json")
	return dir
}

// TestAPIGuide sends the requests of docs/reference/api.md to a server. What the page shows of answers must be in them.
func TestAPIGuide(t *testing.T) {
	t.Parallel()
	steps := apiGuide(t)
	if len(steps) < 20 {
		t.Fatalf("the document has %d steps only: the pattern is broken", len(steps))
	}
	runSession(t, steps)
}

func TestOpenAPIPassesValidators(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	dir := nodeProject(t)
	shell(t, dir, "REDOCLY_TELEMETRY=off REDOCLY_SUPPRESS_UPDATE_NOTICE=true "+
		"node_modules/.bin/redocly lint --format=stylish openapi.json")
	shell(t, dir, `node -e 'require("@apidevtools/swagger-parser").validate("openapi.json")' --input-type=commonjs`)
}

// TestGeneratedClient generates types from the OpenAPI document, checks the example against them, and runs it.
func TestGeneratedClient(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	dir := nodeProject(t)
	shell(t, dir, "node_modules/.bin/openapi-typescript openapi.json -o schema.d.ts && node_modules/.bin/tsc")
	runSession(t, withServer(t, step{"node '" + dir + "/client.mjs' fleet", []string{"The tour is over."}}))
}

// TestUploadedSpecIsTheFoldersSpec applies a folder by upload. The command line must then find nothing to change, and
// the server's data must not have the secret in it.
func TestUploadedSpecIsTheFoldersSpec(t *testing.T) {
	t.Parallel()
	client := "'" + apiExample(t, "client.sh") + "'"
	runSession(t, withServer(t,
		step{"mkdir fleet/init; printf '#cloud-config\\nhostname: swordfish\\n' > fleet/init/web.yaml", nil},
		step{`sed -i 's|user_data = .*|user_data = file("init/web.yaml")|' fleet/fleet.np.hcl`, nil},
		step{client + " apply fleet", []string{"done"}},
		step{"novaplan plan -detailed-exitcode fleet", []string{"No changes."}},
		step{"api /v1/secrets/keys | jq -e '[.. | numbers] | add > 0'", nil},
		step{"grep -rl --exclude-dir=hosts swordfish data server.log || echo nowhere", []string{"nowhere"}},
		step{`echo '{"blocks": {"host": {"kvm": {"uri": "sim://a"}}}, "options": {"destroy": true}}' | ` +
			"post /v1/plan | jq -r '.changes[].action'", []string{"terminate"}},
		step{"cp fleet/fleet.np.hcl all; sed -n '/^instance/,$p' all > fleet/web.np.hcl.txt", nil},
		step{"sed '/^instance/,$d' all > fleet/fleet.np.hcl; " + client + " apply fleet || true",
			[]string{"nothing was changed: web.np.hcl.txt isn't read"}},
	))
}

func TestShellClient(t *testing.T) {
	t.Parallel()
	runSession(t, withServer(t,
		step{"client() { '" + apiExample(t, "client.sh") + `' "$@"; }; count() { test "$(wc -l)" = "$1"; }`, nil},
		step{"client plan fleet", []string{"3 instances to create"}},
		step{"client apply fleet", []string{"done"}},
		step{"PAGE=2 client instances state=running | count 3", nil},
		step{"client hosts state=up | count 2", nil},
		step{"client images | jq -r .name", []string{"debian"}},
		step{"host=$(client instance 'instance.web[0]' | jq -r .host_name)", nil},
		step{"client reboot 'instance.web[0]'", []string{"done"}},
		step{"client apply fleet var=drain=$host var=webs=4", []string{"done"}},
		step{"client instances host=$host | count 0; client instances | count 4", nil},
		step{"client history 'instance.web[0]'", []string{"reboot"}},
		step{"client rollback 1; client instances | count 3", []string{"done"}},
		step{"echo 'flavor \"x\" {' > fleet/bad.np.hcl; client apply fleet || echo refused",
			[]string{"bad.np.hcl:1: error", "refused"}},
	))
}
