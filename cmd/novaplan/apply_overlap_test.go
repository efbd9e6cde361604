package main

import (
	"bytes"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
)

// pausing is a writer that runs a callback on its first write.
type pausing struct {
	bytes.Buffer
	meanwhile func()
}

func (p *pausing) Write(data []byte) (int, error) {
	if do := p.meanwhile; do != nil {
		p.meanwhile = nil
		do()
	}
	return p.Buffer.Write(data)
}

func TestOverlappingApplies(t *testing.T) {
	base := strings.NewReplacer("SHARED", "true", "count    = 10", "count = 1").Replace(fixture.FourHostFleet)
	with := func(name string) string {
		return "instance \"" + name + "\" {\n flavor = flavor.small\n image = image.debian\n}\n"
	}
	const warning = "scheduler { filters = [] }\n" // is printed before the first plan is asked for
	stopped := strings.Replace(base, "count = 1", "count = 1\n state = \"stopped\"", 1)
	for _, c := range []struct {
		name, first, second string
		args                string
		refusal             string // empty if the second apply succeeds
	}{
		{"like a rename", base + with("a"), base + with("b"), "apply -auto-approve",
			"Somebody else applied at the same time"},
		{"like a rename before its plan", base + with("a"), base + with("b") + warning, "apply -auto-approve",
			"Somebody else applied at the same time"},
		{"after its plan", base + with("a"), stopped, "apply -auto-approve",
			"instance.a was just added and would be removed"},
		{"before its plan", base + with("a"), base + warning, "apply -auto-approve",
			"instance.a was just added and would be removed"},
		{"an attribute", stopped, base + with("b"), "apply -auto-approve", "instance.vm[0]: state was just changed"},
		{"a destroy", base + with("a"), base, "destroy -auto-approve", "instance.a was just added"},
		{"the same files", base + with("a"), base + with("a"), "apply -auto-approve", ""},
		{"a later commit", base + with("a"), base + with("a") + with("b"), "apply -auto-approve", ""},
		{"only its own", base + with("a"), base + with("b"), "apply -auto-approve -target instance.b", ""},
		{"a person agrees to no changes", base + "zone \"z\" {}\n", base, "apply", ""},
		{"a person agrees", base + with("a"), base, "apply", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			command := oneServer(t)
			must := func(text string) {
				var out bytes.Buffer
				if code := command(text, "apply -auto-approve", &out); code != cli.ExitOK {
					t.Fatalf("exit code %d:\n%s", code, &out)
				}
			}
			must(base)
			out := &pausing{meanwhile: func() { must(c.first) }}
			code := command(c.second, c.args, out)
			if (code == cli.ExitOK) != (c.refusal == "") || !strings.Contains(out.String(), c.refusal) {
				t.Fatalf("exit code %d, want the refusal %q:\n%s", code, c.refusal, out)
			}
			if c.refusal != "" && command(c.first, "plan -detailed-exitcode", out) != cli.ExitOK {
				t.Errorf("what the first one made isn't there:\n%s", out)
			}
		})
	}
}

// oneServer starts a server, and returns a function that runs a command against it in a new folder with a spec.
func oneServer(t *testing.T) func(text, args string, out io.Writer) int {
	dir := fixture.MakeFolder(t, map[string]string{
		"server.hcl": "mode = \"sim\"\ndata_dir = \"d\"\naddress = \"127.0.0.1:0\"\n",
	})
	serve(t, filepath.Join(dir, "server.hcl"))
	socket := filepath.Join(dir, "d", "sock")
	c, err := client.Remote{Addresses: []string{socket}}.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	awaitLeader(t, c)
	return func(text, args string, out io.Writer) int {
		folder := fixture.MakeFolder(t, map[string]string{"f.np.hcl": text})
		plain := struct{ io.Writer }{out} // so that everything goes through Write
		return run(t.Context(), append(strings.Fields(args), folder),
			&cli.Context{
				In: strings.NewReader("yes\n"), Out: plain, Err: plain, Env: []string{"NOVAPLAN_ADDR=" + socket},
			})
	}
}
