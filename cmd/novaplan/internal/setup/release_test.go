package setup_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// sinceRelease lists what a request may have that the previous release refuses, with the reason why no user meets that
// refusal after approving a plan, or in a command that used to work.
var sinceRelease = map[string]string{
	"Ask.action=hold-backup":    "only the new command backup hold sends it",
	"Ask.action=move-snapshot":  "only the new command snapshot move sends it",
	"Ask.action=release-backup": "only the new command backup release sends it",
	"DownloadRequest.bookmark":  "it repeats what a newer server has sent",
	"DownloadRequest.length":    "only the new command backup serve sends it",
	"DownloadRequest.offset":    "only the new command backup serve sends it",
	"GET /v1/pools/usage":       "only the new command pool usage sends it",
	"TakeoverRequest.use":       "only the new flag -use sends it",
}

var update = flag.Bool("update", false, "make the present requests those of the previous release")

const releasedRequests = "testdata/released-requests.txt"

func TestRequestsSuitThePreviousRelease(t *testing.T) {
	document, err := api.Document("test")
	if err != nil {
		t.Fatal(err)
	}
	present := listRequests(t, document)
	if *update {
		text := strings.Join(slices.Sorted(maps.Keys(present)), "\n") + "\n"
		if err := os.WriteFile(releasedRequests, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(releasedRequests)
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Split(string(text), "\n")
	isNew := func(name string) bool { return !slices.Contains(released, name) }
	for name, parents := range present {
		isReached := len(parents) == 0 || slices.ContainsFunc(parents, func(p string) bool { return !isNew(p) })
		if isNew(name) && isReached && sinceRelease[name] == "" {
			t.Errorf("release %s refuses %s. Send it only to servers of a level that has it, or only if the user "+
				"asks for something new, and then before the plan is approved. Say which in sinceRelease.",
				tooltest.PreviousRelease, name)
		}
	}
	for name := range sinceRelease {
		if _, exists := present[name]; !exists || !isNew(name) {
			t.Errorf("%s needs no entry in sinceRelease", name)
		}
	}
}

type schema struct {
	Ref        string `json:"$ref"`
	Items      *schema
	Properties map[string]*schema
	Enum       []any
}

// listRequests returns the routes of an OpenAPI document, their query parameters, and the fields and enumerated values
// of their bodies. Each has the routes or fields that lead to it.
func listRequests(t *testing.T, document []byte) map[string][]string {
	var doc struct {
		Paths map[string]map[string]struct {
			Parameters  []struct{ Name, In string }
			RequestBody struct {
				Content map[string]struct{ Schema *schema }
			}
		}
		Components struct{ Schemas map[string]*schema }
	}
	if err := json.Unmarshal(document, &doc); err != nil {
		t.Fatal(err)
	}
	all := map[string][]string{}
	var walk func(s *schema, parent string)
	walk = func(s *schema, parent string) {
		if s == nil {
			return
		}
		walk(s.Items, parent)
		for _, value := range s.Enum {
			all[fmt.Sprintf("%s=%v", parent, value)] = []string{parent}
		}
		name := strings.TrimPrefix(s.Ref, "#/components/schemas/")
		for field, inner := range cmp.Or(doc.Components.Schemas[name], s).Properties {
			key := cmp.Or(name, parent) + "." + field
			all[key] = append(all[key], parent)
			if len(all[key]) == 1 {
				walk(inner, key)
			}
		}
	}
	for path, methods := range doc.Paths {
		for method, op := range methods {
			route := strings.ToUpper(method) + " " + path
			all[route] = nil
			for _, p := range op.Parameters {
				if p.In == "query" {
					all[route+"?"+p.Name] = []string{route}
				}
			}
			walk(op.RequestBody.Content["application/json"].Schema, route)
		}
	}
	return all
}

// newSiteOfTwoReleases returns a site whose binary is the previous release, and the paths of both programs.
func newSiteOfTwoReleases(t *testing.T) (s *site, previous, present string) {
	s = newSite(t)
	present = s.binary
	previous, err := tooltest.Release(tooltest.PreviousRelease)
	s.check(err)
	s.binary = previous
	return s, previous, present
}

const releaseFleet = `variable "guests" { default = 2 }
host "h" {
  for_each = toset(["a", "b"])
  uri      = "sim://${each.key}"
}
pool "shared" {
  path   = "/srv/shared"
  shared = true
}
flavor "s" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "1GiB"
}
image "os" { source = "https://images.example.org/os.qcow2" }
instance "web" {
  count  = var.guests
  flavor = flavor.s
  image  = image.os
  pool   = pool.shared
}
instance "db" {
  flavor = flavor.s
  image  = image.os
  pool   = pool.shared
  backup {
    pool     = pool.shared
    interval = "24h"
  }
}
`

// writeCheckout makes the site's home a git checkout with a spec for its servers.
func (s *site) writeCheckout() {
	var servers []string
	for _, address := range s.addresses {
		servers = append(servers, `"https://`+address+`"`)
	}
	s.write("fleet.np.hcl", "novaplan { servers = ["+strings.Join(servers, ", ")+"] }\n"+releaseFleet)
	commit := exec.Command("sh", "-ec",
		"git init -q; git add fleet.np.hcl; git -c user.name=a -c user.email=a@example.org commit -qm fleet")
	commit.Dir = s.dir
	s.check(commit.Run())
}

// useDailyCommands runs what both releases have.
func (s *site) useDailyCommands() {
	s.run("validate")
	s.awaitOutput("plan", "instance.db")
	for _, line := range []string{
		"apply -auto-approve", "status", "status -all -json", "plan -out saved.plan -var guests=3",
		"apply saved.plan", "stop db -auto-approve -var guests=3", "start db -auto-approve -var guests=3",
		"apply -auto-approve -var guests=2", "reboot db -auto-approve -var guests=2",
		"migrate db -auto-approve -var guests=2", "backup db -auto-approve -var guests=2", "backup list",
		"restore db -auto-approve -var guests=2", "explain instance.db", "history", "diff 1 2", "inventory",
		"trash list", "capacity", "doctor", "stacks", "approve list", "token list", "operator raft list",
		"operator settings set -max-percent 20", "plan -detailed-exitcode -var guests=2",
	} {
		s.run(line)
	}
}

func TestClientWorksWithThePreviousServer(t *testing.T) {
	tier.Of(t, tier.All)
	s, _, present := newSiteOfTwoReleases(t)
	founded := s.found("alpha", "-simulate")
	s.binary = present
	s.run("login " + founded.LoginToken)
	s.writeCheckout()
	s.useDailyCommands()
	s.run("operator snapshot save fleet.snapshot")
	if sinceRelease["POST /v1/download"] != "" {
		s.refuses("download db db.qcow2", "Upgrade alpha (novaplan ")
	}
}

func TestServerWorksWithThePreviousClient(t *testing.T) {
	tier.Of(t, tier.All)
	s, previous, present := newSiteOfTwoReleases(t)
	s.binary = present
	founded := s.found("alpha", "-simulate")
	s.binary = previous
	s.run("login " + founded.LoginToken)
	s.writeCheckout()
	s.useDailyCommands()
}

func TestRollingUpgrade(t *testing.T) {
	tier.Of(t, tier.All)
	s, _, present := newSiteOfTwoReleases(t)
	founded := s.foundForSeveral("alpha", "-simulate")
	s.join("beta", founded.JoinTokens[0])
	s.join("gamma", founded.JoinTokens[1])
	s.run("login " + founded.LoginToken)
	names := []string{"alpha", "beta", "gamma"}
	s.awaitVoters(names...)
	s.writeCheckout()
	s.awaitOutput("apply -auto-approve", "")
	s.run("operator snapshot save old.snapshot")
	s.binary = present
	for i, name := range names {
		s.kill(name)
		s.start(name)
		s.awaitVoters(names...)
		s.awaitOutput("operator raft transfer-leader -id "+name, "")
		s.awaitOutput(fmt.Sprint("apply -auto-approve -var guests=", 3+i), "")
	}
	s.awaitOutput("history -all", fmt.Sprint("level ", state.Level))
	s.awaitOutput("operator snapshot restore -auto-approve old.snapshot", "it is held")
	s.awaitOutput("takeover -auto-approve", "it is held")
	s.awaitOutput("apply -auto-approve -var guests=5", "")
	s.awaitOutput("status -detailed-exitcode -var guests=5", "instance.web[4]")
}
