package clients

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// exampleProject is a new project with a copy of examples/clients.
type exampleProject struct {
	*testing.T
	user       *cloudtest.User
	tools, dir string
}

// TestExamples has each tool create its example, find nothing to do, and destroy it.
func TestExamples(t *testing.T) {
	tier.Of(t, tier.All)
	tools := filepath.Join(cmp.Or(os.Getenv("NOVAPLAN_LAB_ROOT"), "/var/tmp/novaplan-lab"), "clients")
	if _, err := os.Stat(filepath.Join(tools, "providers")); err != nil {
		if _, err := exec.LookPath("micromamba"); err != nil {
			t.Skip("needs OpenTofu and Ansible, which make install-all gets only with micromamba")
		}
		tooltest.Missing(t, "OpenTofu and Ansible", "install-all")
	}
	fleet, err := os.ReadFile("tempest/testdata/fleet.np.hcl")
	if err != nil {
		t.Fatal(err)
	}
	c := cloudtest.Start(t, string(fleet))
	for name, use := range map[string]func(exampleProject){"opentofu": useOpenTofu, "ansible": useAnsible} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := exampleProject{t, c.NewUser(t, name), tools, t.TempDir()}
			if err := os.CopyFS(p.dir, os.DirFS("../../../examples/clients")); err != nil {
				t.Fatal(err)
			}
			use(p)
			for kind, path := range map[string]string{
				"servers": "/compute/v2.1/servers", "volumes": "/volume/v3/volumes", "ports": "/network/v2.0/ports",
				"networks": "/network/v2.0/networks?name=back",
			} {
				if list := p.user.Do(t, 200, "GET "+path, ""); list.Get(kind, 0) != nil {
					t.Errorf("the project still has %s", list.Body)
				}
			}
		})
	}
}

func useOpenTofu(p exampleProject) {
	const larger = " -var flavor=m1.small -var data_gib=2"
	p.expect("initialized", "tofu init -plugin-dir "+p.tools+"/providers")
	p.expect(`db_address = "192.168.199.10"`, "tofu apply -auto-approve")
	p.expect("No changes.", "tofu plan")
	p.expect("0 added, 2 changed, 0 destroyed", "tofu apply -auto-approve"+larger)
	p.expect("No changes.", "tofu plan"+larger)
	p.expect("13 destroyed", "tofu destroy -auto-approve")
}

func useAnsible(p exampleProject) {
	p.expect("changed=8", "ansible-playbook create.yml")
	p.expect("changed=0", "ansible-playbook create.yml")
	p.expect("changed=5", "ansible-playbook destroy.yml")
}

func (p exampleProject) expect(want, line string) {
	p.Helper()
	words := strings.Fields(line)
	cmd := p.user.Command(filepath.Join(p.tools, "bin", words[0]), words[1:]...)
	cmd.Dir, cmd.Env = p.dir, append(cmd.Env, "TF_CLI_ARGS=-no-color")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		p.Fatalf("%s: %v, want %q in:\n%s", line, err, want, out)
	}
}
