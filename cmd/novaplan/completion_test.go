package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// The host's URI leads nowhere: completion must not need it.
const completedSpec = `
host "kvm1" { uri = "qemu+unix:///system?socket=/nonexistent/libvirt-sock" }
image "linux" { source = "linux.qcow2" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
}
instance "web" {
  count  = 2
  image  = image.linux
  flavor = flavor.small
}
instance "db" {
  for_each = toset(["main", "spare", "it's $x; y"])
  name     = "db-${md5(each.key)}"
  image    = image.linux
  flavor   = flavor.small
}
`

// TestCompletionInBash presses Tab in a real bash, and looks at the arguments that the completed line gives a command.
func TestCompletionInBash(t *testing.T) {
	const library = "/usr/share/bash-completion/bash_completion"
	if _, err := os.Stat(library); err != nil {
		tooltest.Missing(t, "bash-completion", "install")
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "fleet"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"fleet/a.np.hcl": completedSpec,
		"rc":             ". " + library + "; . <(novaplan completion bash); PS1='ready> '; cd fleet",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	bash := inWindow(t, dir, exec.Command("bash", "--rcfile", "rc", "-i"))
	for _, tc := range [][2]string{
		{"reboot instance.d\tm\t", `<reboot><instance.db["main"]>`},
		{"console instance.d\ti\t", `<console><instance.db["it's $x; y"]>`},
		{"explain 'instance.d\ti\t", `<explain><instance.db["it's $x; y"]>`},
		{"explain \"instance.d\ts\t", `<explain><instance.db["spare"]>`},
		{"explain instance.db[\"s\t", `<explain><instance.db[spare]>`},
		{"migrate instance.w\t0\tinstance.w\t-to \t", `<migrate><instance.web[0]><instance.web[1]><-to><kvm1>`},
		{"plan -target=instance.w\t1\t", `<plan><-target=instance.web[1]>`},
		{"-chdir ../fleet history h\t", `<-chdir><../fleet><history><host.kvm1>`},
		{"console we\t1\t", `<console><web-1>`},
		{"rebo\t", `<reboot>`},
	} {
		bash.wait("ready> ")
		bash.types("novaplan " + tc[0] + "\x01printf '<%s>' \n") // Ctrl-A goes to the beginning of the line.
		bash.wait(regexp.QuoteMeta("<novaplan>" + tc[1]))
	}
}
