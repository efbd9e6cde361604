package tempest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestInterop runs the modules that contain the tests of the guideline "OpenStack Powered Compute".
func TestInterop(t *testing.T) {
	tier.Of(t, tier.All)
	requireFloors(t, "interop.txt", "")
}

// TestCompute runs all tests of Nova's API.
func TestCompute(t *testing.T) {
	tier.Of(t, tier.All)
	requireFloors(t, "compute.txt", "delay * CopyDisk 3s") // Two tests need an image that is still being saved.
}

// result is a line that run.py prints.
type result struct {
	Test    string // below tempest.api
	Outcome string // passed, failed or skipped
	Cause   string
}

// requireFloors runs the modules that a file lists, each with the number of its tests that pass. A test counts for the
// longest name that it begins with. The simulated hosts get the faults, if any.
func requireFloors(t *testing.T, file, faults string) {
	cloudtest.Program(t, "tempest", "tempest")
	floors := map[string]int{}
	for line := range strings.Lines(read(t, file)) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] != "#" {
			n, err := strconv.Atoi(fields[0])
			if err != nil || len(fields) != 2 {
				t.Fatalf("%s: %q is not a number and a module", file, line)
			}
			floors[fields[1]] = n
		}
	}
	modules := slices.Sorted(maps.Keys(floors))
	passed, others := map[string]int{}, map[string]string{}
	for _, r := range run(t, modules, faults) {
		var module string
		for _, m := range modules {
			if strings.HasPrefix(r.Test, m+".") {
				module = m
			}
		}
		if r.Outcome == "passed" {
			passed[module]++
		} else {
			others[module] += fmt.Sprintf("\n  %s %s: %s", r.Outcome, r.Test[len(module)+1:], r.Cause)
		}
	}
	for _, m := range modules {
		switch {
		case passed[m] < floors[m]:
			t.Errorf("%s: %d pass, but %d did%s", m, passed[m], floors[m], others[m])
		case passed[m] > floors[m]:
			t.Errorf("%s: %d pass; raise its floor in testdata/%s%s", m, passed[m], file, others[m])
		case testing.Verbose():
			t.Logf("%s: %d pass%s", m, passed[m], others[m])
		}
	}
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func run(t *testing.T, modules []string, faults string) (results []result) {
	c := cloudtest.Start(t, read(t, "fleet.np.hcl"))
	if faults != "" {
		c.RestartWithFaults(t, faults)
	}
	configure(t, c)
	// The script makes tokens, so it gets the program and the environment of an admin's command.
	cmd := c.Command(modules...)
	cmd.Path = "/usr/bin/python3"
	cmd.Args = append([]string{cmd.Path, "-Wignore", "-c", read(t, "run.py")}, cmd.Args...)
	cmd.Env = append(cmd.Env, "TEMPEST_CONFIG_DIR="+c.Dir)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(out) {
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		results = append(results, r)
	}
	return results
}

// configure writes Tempest's configuration, with the ids and extensions that the cluster reports.
func configure(t *testing.T, c *cloudtest.Cluster) {
	admin := c.NewAdmin(t, "admin")
	values := map[string]string{"dir": c.Dir, "url": admin.URL, "ca": c.CACert}
	for _, path := range []string{"/compute/v2.1/flavors", "/image/v2/images"} {
		kind, list := filepath.Base(path), admin.Do(t, 200, "GET "+path, "")
		for i := 0; list.Get(kind, i) != nil; i++ {
			values[list.Text(kind, i, "name")] = list.Text(kind, i, "id")
		}
	}
	var aliases []string
	list := admin.Do(t, 200, "GET /network/v2.0/extensions", "")
	for i := 0; list.Get("extensions", i) != nil; i++ {
		aliases = append(aliases, list.Text("extensions", i, "alias"))
	}
	values["extensions"] = strings.Join(aliases, ",")
	text := os.Expand(read(t, "tempest.conf"), func(name string) string { return values[name] })
	if err := os.WriteFile(filepath.Join(c.Dir, "tempest.conf"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
