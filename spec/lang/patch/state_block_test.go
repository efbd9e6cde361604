package patch_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/lang/patch"
	"github.com/novaplan/novaplan/spec/whatif"
)

const (
	service = "variable \"of\" {}\nvariable \"pin\" { default = \"\" }\n" +
		"instance \"vm\" {\n  count = 2\n  flavor = var.of[0]\n  image = var.of[1]\n}\n"
	callAPI = "module \"api\" {\n  source = \"./m\"\n  of = [flavor.s, image.i]\n}"
	callWeb = "module \"web\" {\n  source = \"./m\"\n  of = [flavor.s, image.i]\n  pin = \"canary\"\n}"
	first   = "module.web.instance.vm[0]"
	second  = "module.web.instance.vm[1]"
)

// callers are the ways in which a folder may use one module twice.
var callers = map[string]struct{ file, text string }{
	"in the middle": {"f.np.hcl", callWeb + " # ours\n\n" + callAPI + "\n"},
	"at the end":    {"f.np.hcl", callAPI + "\n" + callWeb + "\n"},
	"no line end":   {"f.np.hcl", callAPI + "\n" + callWeb},
	"windows":       {"f.np.hcl", strings.ReplaceAll(callWeb+"\n\n"+callAPI+"\n", "\n", "\r\n")},
	"JSON": {"f.np.json", `{"module": {"web": {"source": "./m", "of": "${[flavor.s, image.i]}"},
		"api": {"source": "./m", "of": "${[flavor.s, image.i]}"}}}`},
}

func folderWithService(t *testing.T, file, text string) *lang.Folder {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "m"), 0o700); err != nil {
		t.Fatal(err)
	}
	return writeFolder(t, dir, map[string]string{"base.np.hcl": catalog + one, "m/m.np.hcl": service, file: text})
}

func stoppedIn(f *lang.Folder) (names string) {
	for _, in := range f.Spec.Instances {
		if in.State == spec.Stopped {
			names += " " + in.Name
		}
	}
	return strings.TrimSpace(names)
}

func TestStartTakesBackWhatStopWrote(t *testing.T) {
	for name, c := range callers {
		base := folderWithService(t, c.file, c.text)
		f := base
		for n, step := range []struct {
			address spec.Address
			state   spec.Power
			stopped string
			blocks  int
		}{
			{second, spec.Stopped, "web-vm-1", 1},
			{second, spec.Running, "", 0},
			{second, spec.Stopped, "web-vm-1", 1},
			{first, spec.Stopped, "web-vm-0 web-vm-1", 2},
			{"module.web", spec.Running, "", 0},
			{first, spec.Stopped, "web-vm-0", 1},
			{"module.web", spec.Stopped, "web-vm-0 web-vm-1", 1},
			{first, spec.Running, "web-vm-1", 2},
			{first, spec.Paused, "web-vm-1", 2},
			{"module.web", spec.Running, "", 0},
		} {
			var err error
			if f, _, err = patch.SetState(t.Context(), f, lang.Options{}, step.address, step.state); err != nil {
				t.Fatalf("%s, step %d: %v", name, n, err)
			}
			text := string(f.Saved()[c.file]) + string(f.Saved()[patch.StatesFile])
			if stoppedIn(f) != step.stopped || strings.Count(text, "state ") != step.blocks ||
				step.blocks == 0 && text != c.text || string(f.Saved()["m/m.np.hcl"]) != service {
				t.Fatalf("%s, step %d: stopped are %q, in\n%q", name, n, stoppedIn(f), text)
			}
		}
	}
}

func TestGitAppliesPatchesOfStateBlocks(t *testing.T) {
	tooltest.Need(t, "git")
	for name, c := range callers {
		f := folderWithService(t, c.file, c.text)
		for _, step := range []struct {
			state   spec.Power
			stopped string
		}{{spec.Stopped, "web-vm-1"}, {spec.Running, ""}} {
			out, err := patch.Find(t.Context(), f, lang.Options{}, whatif.Change{Address: second, State: step.state})
			if err != nil || out.Patch.Text == "" || strings.Contains(out.Patch.Text, "canary") {
				t.Fatalf("%s, %s: %+v, %v", name, step.state, out, err)
			}
			git := exec.Command("git", strings.Fields(out.Patch.Command)[1:]...)
			git.Dir, git.Stdin = f.Dir, strings.NewReader(out.Patch.Text)
			if text, err := git.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s\n%s", name, err, text, out.Patch.Text)
			}
			if f = writeFolder(t, f.Dir, nil); stoppedIn(f) != step.stopped {
				t.Errorf("%s: stopped are %q after\n%s", name, stoppedIn(f), out.Patch.Text)
			}
		}
	}
}

// Without the files, the page offers a line that does just what its plan shows.
func TestEstimatedEditStopsOneGuest(t *testing.T) {
	f := folderWithService(t, "f.np.hcl", callAPI+"\n"+callWeb)
	out, err := whatif.Estimate(f.Spec, whatif.Change{Address: second, State: spec.Stopped})
	if err != nil {
		t.Fatal(err)
	}
	if f = writeFolder(t, f.Dir, map[string]string{"more.np.hcl": out.Edits[0].Text}); stoppedIn(f) != "web-vm-1" {
		t.Errorf("stopped are %q after %s", stoppedIn(f), out.Edits[0].Text)
	}
}

// Most blocks of a large file aren't parsed for an edit.
func TestEditsOfALargeFileAreThoseOfASmallOne(t *testing.T) {
	block := func(i int) string {
		return fmt.Sprintf("instance \"vm%d\" { # é\r\n  count = 2\r\n  flavor = flavor.s\r\n"+
			"  image = image.i\r\n}\r\n\r\n", i)
	}
	var edited []string
	for _, blocks := range []int{3, 1000} {
		var rest strings.Builder
		for i := 3; i < blocks; i++ {
			rest.WriteString(block(i))
		}
		text := block(0) + block(1) + block(2) + rest.String()
		f := writeFolder(t, t.TempDir(), map[string]string{"base.np.hcl": catalog + one, "f.np.hcl": text})
		for _, address := range []spec.Address{"instance.vm1[1]", "instance.vm2"} {
			var err error
			if f, _, err = patch.SetState(t.Context(), f, lang.Options{}, address, spec.Stopped); err != nil {
				t.Fatal(err)
			}
		}
		edited = append(edited, strings.TrimSuffix(string(f.Saved()["f.np.hcl"]), rest.String()))
		if isBlanked := string(lang.WithoutOtherInstances([]byte(text), "vm1")) != text; isBlanked != (blocks > 3) {
			t.Errorf("a file of %d blocks was blanked: %t", blocks, isBlanked)
		}
	}
	if edited[0] != edited[1] || strings.Count(edited[0], "stopped") != 2 {
		t.Errorf("the small file became\n%s\nand the large one\n%.2000s", edited[0], edited[1])
	}
}
