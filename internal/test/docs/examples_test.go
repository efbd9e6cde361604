package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const operations = root + "/examples/operations"

// proofs has for each example of an operation what its output must say: that the operation took place.
var proofs = map[string][]string{
	"backup":       {"backup every 1m, 3 kept -> every 24h"},
	"boot-volume":  {"instance.web (boot)", "live migrate kvm1 -> kvm2 done", "instance.shop (boot)"},
	"config-drive": {"instance.web: create on kvm1 done"},
	"console":      {"simulated guest"},
	"create":       {"2 instances to create", "put there by create"},
	"drain":        {"active -> drain", "instance.web[0]: live migrate kvm1 -> kvm2 done", "drain -> active"},
	"evacuate": {"kvm1 doesn't answer", "instance.web: evacuate kvm1 -> kvm2 done",
		"instance.cache: rebuild kvm1 -> kvm2 done", "fenced -> active"},
	"history":        {"soft reboot done", "live migrate host.kvm1 -> host.kvm2 done"},
	"lock":           {"reboot is refused", "a resize is refused", "resize on kvm1 done"},
	"migrate":        {"migrate kvm1 -> kvm2 done", "migrate kvm2 -> kvm3 done", "pinned to kvm1"},
	"migrate-cold":   {"cold migrate kvm1 -> kvm2 done"},
	"pause":          {"pause on kvm1 done", "resume on kvm1 done"},
	"precache":       {"cache image.next done"},
	"reboot":         {"soft reboot on kvm1 done", "hard reboot on kvm1 done"},
	"rebuild":        {"rebuild was asked for", "image linux -> next", "revert its rebuild"},
	"rescue":         {"rescue on kvm1 done", "unrescue on kvm1 done"},
	"resize":         {"vcpus 1 -> 2", "resize on kvm1 done"},
	"resize-revert":  {"revert on kvm1 done", "confirm on kvm1 done"},
	"snapshot-guest": {"of all disks of instance.web", "from snapshot.before_upgrade"},
	"volume-clone":   {"a full copy of volume.data", "a full copy of snapshot.monday"},
	"resize-running": {"while it runs", "hot resize on kvm1 done"},
	"security-group": {"ingress tcp/80 ", "ingress tcp/443 closed -> open"},
	"shelve":         {"shelve on kvm1 done", "unshelve on kvm1 done"},
	"snapshot":       {"snapshot on kvm1 done", "instance.copy: create on kvm2 done"},
	"stop":           {"stop on kvm1 done", "start on kvm1 done"},
	"suspend":        {"suspend on kvm1 done", "resume on kvm1 done"},
	"terminate":      {"terminate on kvm1 done", "undelete on kvm1 done"},
	"trash":          {"novaplan undelete instance.web", "The trash is empty."},
	"update":         {"4 to resize", "4 operations done"},
	"volume":         {"attach on kvm1 done", "grow-volume on kvm1 done", "detach on kvm1 done"},
}

// growDisks are the examples that end with a refusal in a volume group.
var growDisks = []string{"lock", "resize", "resize-revert", "resize-running", "update", "volume"}

// TestOperationExamples runs each example of an operation on simulated hosts, with each type of pool. It must do what
// it is about, and leave nothing to do.
func TestOperationExamples(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	t.Parallel()
	scripts := operationExamples(t)
	if len(scripts) != len(proofs) {
		t.Errorf("there are %d examples, and proofs for %d", len(scripts), len(proofs))
	}
	program, err := filepath.Abs(novaplan)
	if err != nil {
		t.Fatal(err)
	}
	// who waits for the clock goes on at once: the backup example shows its backup only to who has a minute
	awake := t.TempDir()
	if err := os.Symlink("/bin/true", filepath.Join(awake, "sleep")); err != nil {
		t.Fatal(err)
	}
	pools := [][]string{nil, {"-ceph"}, {"-lvm"}}
	for i := range len(pools) * len(scripts) {
		name, options := scripts[i/len(pools)], pools[i%len(pools)]
		if options != nil && tier.Samples(t, tier.All) && i%8 > 0 { // CI takes some of those on Ceph and LVM.
			continue
		}
		t.Run(name+strings.Join(options, ""), func(t *testing.T) {
			t.Parallel()
			scratch := t.TempDir()
			cmd := exec.Command(filepath.Join(operations, name), options...)
			cmd.Env = append(os.Environ(), "PATH="+awake+":"+os.Getenv("PATH"), "NOVAPLAN="+program,
				"TMPDIR="+scratch, "NO_COLOR=1", "NOVAPLAN_LOGIN=of-another-fleet")
			text, err := cmd.CombinedOutput()
			want := slices.Concat(proofs[name], []string{"\n$ novaplan plan\nNo changes."})
			if slices.Contains(options, "-lvm") && slices.Contains(growDisks, name) {
				want = []string{"&& lvextend -L ", "Nothing was done."}
			} else if err != nil {
				t.Fatalf("%v\n%s", err, text)
			}
			for _, proof := range want {
				if !strings.Contains(string(text), proof) {
					t.Errorf("want %q in:\n%s", proof, text)
				}
			}
			if left, err := os.ReadDir(scratch); err != nil || len(left) > 0 {
				t.Errorf("it left %v (%v)", left, err)
			}
		})
	}
}

// TestOperationExamplesListed holds the list of examples against what each says of itself, and has the manual
// lead to each.
func TestOperationExamplesListed(t *testing.T) {
	list, manual := read(t, operations+"/README.md"), ""
	for _, page := range findFiles(t, ".md") {
		if strings.HasPrefix(page, "docs/") {
			manual += textOf(t, page)
		}
	}
	about := regexp.MustCompile(`(?m)\A#!/bin/bash\n# (.+)\n# Nova: (.+)\n`)
	for _, name := range operationExamples(t) {
		says := about.FindStringSubmatch(read(t, filepath.Join(operations, name)))
		if says == nil {
			t.Errorf("%s doesn't begin with what it shows, and a line with Nova's words for it", name)
			continue
		}
		if row := fmt.Sprintf("| [%s](%s) | %s | %s |\n", name, name, says[1], says[2]); !strings.Contains(list, row) {
			t.Errorf("examples/operations/README.md lacks\n%s", row)
		}
		if !strings.Contains(manual, "(../../examples/operations/"+name+")") {
			t.Errorf("the manual doesn't link to the example %s", name)
		}
	}
}

// operationExamples returns the names of the examples: what can be run.
func operationExamples(t *testing.T) []string {
	t.Helper()
	entries, err := os.ReadDir(operations)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			names = append(names, e.Name())
		}
	}
	return names
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
