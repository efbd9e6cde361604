//go:build lab

package kvm

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// patience bounds each command and each wait. A guest inside an emulated host takes minutes to boot.
const patience = 30 * time.Minute

// fleet is two machines and a folder with their spec. All state is in the machines' folder, so that another process can
// go on where this one stopped.
type fleet struct {
	*testing.T
	name string   // of the machines
	repo string   // the module's folder
	deb  string   // the package under test
	dir  string   // the machines' folder
	env  []string // for novaplan
}

// up boots machines that end with the test, or those that -keep names, which stay.
func (f *fleet) up(t *testing.T, deb, suffix string, options []string) {
	repo, err := filepath.Abs("../../../..")
	f.repo, f.deb, f.name = repo, deb, *keptAs
	f.must(err)
	args := []string{"up"}
	if f.name == "" {
		pid := strconv.Itoa(os.Getpid())
		f.name, args = "kvm"+pid, []string{"-owner", pid, "up"}
		t.Cleanup(func() { f.output(exec.Command(repo+"/examples/lab/machines", "-name", f.name, "down")) })
	}
	f.name += suffix
	f.dir = f.output(f.machines(append(options, args...)...))
	f.must(os.MkdirAll(f.path(""), 0o700))
	f.output(exec.Command("dpkg-deb", "-x", deb, f.dir+"/package"))
	f.env = []string{
		"XDG_CONFIG_HOME=" + f.dir + "/config", "XDG_CACHE_HOME=" + f.dir + "/cache", "NOVAPLAN_ADDR=",
		"NOVAPLAN_HOST_TIMEOUTS=connect=3m,read=5m", // A busy emulated host takes minutes to answer.
	}
}

func (f fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// want ends the test unless the text has all the parts.
func (f fleet) want(text string, parts ...string) {
	f.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			f.Fatalf("%q is missing from:\n%s", part, text)
		}
	}
}

// machines prepares a command of the lab's script of that name.
func (f fleet) machines(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(f.Context(), patience)
	f.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, f.repo+"/examples/lab/machines", append([]string{"-name", f.name}, args...)...)
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

// output runs a command that must succeed, and returns its standard output.
func (f fleet) output(cmd *exec.Cmd) string {
	f.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		f.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// on runs a script on a host.
func (f fleet) on(host, script string) string {
	f.Helper()
	return f.output(f.machines("exec", host, "set -e; "+script))
}

// send copies a file to a host.
func (f fleet) send(file, host, path string) {
	f.Helper()
	cmd := f.machines("exec", host, "cat >"+path)
	cmd.Stdin = strings.NewReader(f.read(file))
	f.output(cmd)
}

// command prepares novaplan in the spec's folder, on the hosts' network.
func (f fleet) command(args ...string) *exec.Cmd {
	cmd := f.machines(append([]string{"run", f.dir + "/package/usr/bin/novaplan"}, args...)...)
	cmd.Dir, cmd.Env = f.path(""), append(os.Environ(), f.env...)
	return cmd
}

// hasMoved reports whether the record has gone from the folder to the server.
func (f fleet) hasMoved() bool {
	_, err := os.Stat(f.path(".novaplan/moved"))
	return err == nil
}

// run runs novaplan, which must succeed. It logs and returns all that it prints.
func (f fleet) run(args ...string) string {
	f.Helper()
	f.Log(time.Now().Format(time.TimeOnly), "novaplan", strings.Join(args, " "))
	var out strings.Builder
	cmd := f.command(args...)
	cmd.Stdout = io.MultiWriter(&out, f.Output())
	cmd.Stderr = cmd.Stdout
	f.must(cmd.Run())
	return out.String()
}

func (f fleet) apply() string { f.Helper(); return f.run("apply", "-auto-approve") }

func (f fleet) settled() { f.Helper(); f.want(f.run("plan", "-detailed-exitcode"), "No changes.") }

func (f fleet) status() (status wire.Status) {
	f.Helper()
	f.must(json.Unmarshal([]byte(f.output(f.command("status", "-o", "json"))), &status))
	return status
}

// instances returns the status of each instance by its address.
func (f fleet) instances() map[string]wire.Instance {
	f.Helper()
	all := map[string]wire.Instance{}
	for _, in := range f.status().Instances {
		all[in.Address] = in
	}
	return all
}

// path returns the path of a file of the spec.
func (f fleet) path(name string) string { return filepath.Join(f.dir, "fleet", name) }

func (f fleet) read(path string) string {
	f.Helper()
	text, err := os.ReadFile(path)
	f.must(err)
	return string(text)
}

func (f fleet) write(name, text string) {
	f.Helper()
	f.must(os.WriteFile(f.path(name), []byte(text), 0o600))
}

// awaitSerial waits until a guest's serial log on its host has a line that matches.
func (f fleet) awaitSerial(in wire.Instance, pattern string) {
	f.Helper()
	f.Log(f.on(in.HostName, fmt.Sprintf("grep -am1 '%s' <(tail -n +1 -F /var/log/libvirt/qemu/%s-serial0.log 2>&1)",
		pattern, in.Domain)))
}

// awaitBoot waits for the lab's small guest, and ends its counter, whose output keeps an emulated host busy.
func (f fleet) awaitBoot(in wire.Instance) {
	f.Helper()
	f.Log(f.on(in.HostName, fmt.Sprintf("grep -am1 ' count=' <(tail -n 0 -F /var/log/libvirt/qemu/%s-serial0.log 2>&1)",
		in.Domain)))
	f.inGuest(in.Address, "killall ticker")
}

// inGuest types a command into `novaplan console`, and returns what it prints, as one line. It must succeed.
func (f fleet) inGuest(address, script string) string {
	f.Helper()
	cmd := f.command("console", "-back", "0", address)
	var seen, stderr strings.Builder
	cmd.Stderr = &stderr
	keys, err := cmd.StdinPipe()
	f.must(err)
	screen, err := cmd.StdoutPipe()
	f.must(err)
	f.must(cmd.Start())
	token := rand.Text()[:6] // The quotes after it tell the answer from the echo.
	fmt.Fprintf(keys, "o=$(exec 2>&1; set -e; %s); echo %s''=$? $o\r", script, token)
	answer, found := "", false
	for lines := bufio.NewScanner(io.TeeReader(screen, &seen)); !found && lines.Scan(); {
		_, answer, found = strings.Cut(lines.Text(), token+"=")
	}
	keys.Close()
	code, answer, _ := strings.Cut(strings.TrimSpace(answer), " ")
	if err := cmd.Wait(); err != nil || code != "0" {
		f.Fatalf("in %s: %s: status %q, %v\n%s%s", address, script, code, err, &seen, &stderr)
	}
	return answer
}

// qemuOf returns what /proc says of a guest's QEMU.
func (f fleet) qemuOf(in wire.Instance) string {
	f.Helper()
	return f.on(in.HostName, "cd /proc/$(</run/libvirt/qemu/"+in.Domain+".pid); cat attr/current cgroup status; "+
		"readlink fd/* || :") // A file may be closed meanwhile.
}

// wantConfinedKVM checks that a guest's QEMU has a processor of KVM, its own enforced profile, an unprivileged user and
// a scope of systemd.
func (f fleet) wantConfinedKVM(in wire.Instance) {
	f.Helper()
	f.want(f.qemuOf(in), "kvm-vcpu:0", "libvirt-"+in.UUID+" (enforce)", "Uid:\t64055", "machine.slice")
}
