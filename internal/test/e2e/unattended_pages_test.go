//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	siteMirrored = "instance.mirrored"

	mirroredBlocks = `
pool "local" { path = "/var/lib/libvirt/images" }
network "office" { bridge = "br1" }

instance "mirrored" {
  flavor           = flavor.tiny
  image            = image.os
  pool             = pool.local
  shutdown_timeout = "1s"
  on_host_loss     = "restore"
  replica { interval = "30s" }
}

instance "wired" {
  flavor           = flavor.tiny
  image            = image.os
  pool             = pool.shared
  shutdown_timeout = "1s"
  nic { network = network.office }
}
`
	makeOffice = "ip link add br1 up type bridge"

	// longestDelay is how long the slowest kind of trouble must last before it is told, with a margin.
	longestDelay = 5*time.Minute + 30*time.Second
)

// ordinaryWeek is planned work, of which nobody may be told. A new kind of work adds its row.
var ordinaryWeek = []struct {
	work string
	do   func(*site)
}{
	{"merges", func(s *site) {
		for _, h := range s.lab.Hosts {
			s.lab.Exec(h.Name, "sh", "-c", makeOffice)
		}
		s.put("checkout/prod/mirrored.np.hcl", mirroredBlocks)
		s.appliesMerge(0)
		s.runs("instance.wired", "")
		s.runs(siteMirrored, "")
		s.awaitRound(siteMirrored)
	}},
	{"backups", (*site).backsUp},
	{"a long drain with replicas, whose host is off for repair", func(s *site) {
		host := s.instance(siteMirrored).HostName
		s.mergeMode(host, "drain")
		s.await(host+" is empty", func(all *wire.Status) error {
			if slices.ContainsFunc(all.Instances, func(in wire.Instance) bool { return in.HostName == host }) {
				return fmt.Errorf("it has guests")
			}
			s.run("status", "-all", "-detailed-exitcode").ok()
			return nil
		})
		s.isQuiet()
		s.lab.KillHost(host)
		time.Sleep(2 * time.Minute)
		s.lab.StartLibvirtd(host)
		time.Sleep(longestDelay - 2*time.Minute)
		s.mergeMode(host, "")
	}},
	{"a roll", func(s *site) { s.roll(`lab kill-host; sleep 20; lab start-host`).wait().ok() }},
	{"a reboot of each server", func(s *site) {
		for _, m := range s.members {
			s.restart(m, func() { time.Sleep(45 * time.Second) })
		}
	}},
}

// siteFault is trouble of which the receiver must be told. mend follows the advice, and the item must then end.
type siteFault struct {
	name                string
	kind, subject, text string // of the notice; subject may be a prefix
	cause               func(*site) (mend func())
}

// siteFaults has groups of faults that happen together. A new kind of trouble adds its row.
var siteFaults = [][]siteFault{{
	{"a receiver is gone", "receiver_failing", "notify chat", "404", func(s *site) func() {
		s.isChatGone.Store(true)
		s.configure(s.members[0], `\z`, fmt.Sprintf("notify \"chat\" {\n  webhook { url = \"%s/chat\" }\n}\n", s.intra))
		return func() { s.isChatGone.Store(false) }
	}},
	{"the folder for archives names a share", "setting", "server alpha", "nas:/archives", func(s *site) func() {
		s.configure(s.members[0], `".*/archives"`, `"nas:/archives"`)
		return func() { s.configure(s.members[0], `"nas:/archives"`, fmt.Sprintf(`"%s/archives"`, s.root)) }
	}},
	{"a server's disk fills", "server_disk", "server beta", "its record", func(s *site) func() {
		m := s.member("beta")
		s.restart(m, func() { m.disk = s.lab.Disk(400); s.onDisk(m, `mv "$1" "$0/data" && ln -s "$0/data" "$1"`) })
		s.onDisk(m, `fallocate -l 250M "$0/filler"`)
		return func() { s.onDisk(m, `rm "$0/filler"`) }
	}},
	{"a server would not start again", "setting", "server beta", "would not start", func(s *site) func() {
		s.configure(s.member("beta"), `\z`, "adress = 1\n")
		return func() { s.configure(s.member("beta"), `adress = 1`, "") }
	}},
	{"a server's clock is two days ahead", "clock", "server gamma", "48h ahead", func(s *site) func() {
		m, ahead := s.member("gamma"), s.buildAhead()
		s.restart(m, func() { m.program = ahead })
		s.run("operator", "raft", "transfer-leader", "-id", m.name).exits(1).says("ahead")
		return func() { s.restart(m, func() { m.program = "" }) }
	}},
	{"a stopped guest is started by hand", "stop_broken", siteSuspect, "sends spam", func(s *site) func() {
		s.onCall.run("stop", "-auto-approve", "-hard", "-reason", "it sends spam", siteSuspect).ok()
		in := s.instance(siteSuspect)
		s.lab.Virsh(in.HostName, "start", in.Domain)
		return func() { s.onCall.run("start", "-auto-approve", siteSuspect).ok() }
	}},
	{"a bridge is made again", "unplugged", "instance.wired", "cut off", func(s *site) func() {
		s.lab.Exec(s.instance("instance.wired").HostName, "sh", "-c", "ip link del br1 && "+makeOffice)
		return func() { s.checkout().run("reboot", "-auto-approve", "instance.wired").ok() }
	}},
	{"a QEMU is frozen", "guest_down", siteWeb(0), "doesn't answer", func(s *site) func() {
		in := s.instance(siteWeb(0))
		s.lab.Exec(in.HostName, "sh", "-c", `kill -STOP "$(cat "/run/libvirt/qemu/$0.pid")"`, in.Domain)
		return func() { s.checkout().run("reboot", "-hard", "-auto-approve", siteWeb(0)).ok() }
	}},
}, {
	{"a server crashes", "member_unhealthy", "server gamma", "not heard from", func(s *site) func() {
		s.kill(s.member("gamma"))
		return func() { s.start(s.member("gamma")); s.healthy() }
	}},
	{"a guest keeps crashing", "guest_down", siteDB, "the next try is at", func(s *site) func() {
		in := s.instance(siteDB)
		s.lab.Virsh(in.HostName, "destroy", in.Domain)
		s.await(siteDB+" runs again", func(all *wire.Status) error {
			if len(all.Pending) > 0 || s.instanceIn(all, siteDB).State != "running" {
				return fmt.Errorf("it is off or starting")
			}
			return nil
		})
		s.lab.Virsh(in.HostName, "destroy", in.Domain)
		return func() {}
	}},
}, {
	{"a host reboots by itself", "host_rebooted", "host.", "in service", func(s *site) func() {
		host := s.instance(siteWeb(0)).HostName
		s.lab.KillHost(host)
		s.lab.StartLibvirtd(host)
		return func() {}
	}},
}, {
	{"a roll is interrupted", "roll_interrupted", "fleet", "no command is carrying it on", func(s *site) func() {
		p := s.roll("true")
		p.says("has not rebooted")
		p.signal(syscall.SIGKILL)
		p.wait()
		return func() { s.checkout().run("roll", "-abort", "-auto-approve").ok() }
	}},
}}

// TestSitePagesOnlyForTrouble takes a site through an ordinary week, and then through faults.
func TestSitePagesOnlyForTrouble(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	s := newSite(t)
	s.patience = 10 * time.Minute
	s.settleIn()
	for _, day := range ordinaryWeek {
		day.do(s)
		s.isQuiet()
		if told := s.takeTold(); len(told) > 0 {
			t.Errorf("for %s, the receiver has got %+v", day.work, told)
		}
	}
	for _, group := range siteFaults {
		var mends []func()
		for _, fault := range group {
			mends = append(mends, fault.cause(s))
		}
		for _, fault := range group {
			s.awaitTold(fault)
		}
		for _, mend := range mends {
			mend()
		}
		s.isQuiet()
		time.Sleep(30 * time.Second) // The message about these ends would take the next faults along at their first sign.
		t.Logf("the receiver has got %+v", s.takeTold())
	}
}

// takeTold returns the notices since the last call.
func (s *site) takeTold() (told []toldNotice) {
	s.mu.Lock()
	defer s.mu.Unlock()
	told, s.told = s.told, nil
	return told
}

func (s *site) awaitTold(fault siteFault) {
	s.t.Helper()
	s.retry(time.Second, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !slices.ContainsFunc(s.told, func(n toldNotice) bool {
			return n.Kind == fault.kind && n.Status != "resolved" && strings.HasPrefix(n.Subject, fault.subject) &&
				strings.Contains(n.Text, fault.text)
		}) {
			return fmt.Errorf("nobody is told that %s; the receiver has %+v", fault.name, s.told)
		}
		return nil
	})
	s.t.Log(time.Now().Format(time.TimeOnly), "it is told that", fault.name)
}

// rewrite replaces what matches a pattern in a file.
func (s *site) rewrite(path, pattern, replacement string) {
	s.t.Helper()
	text, err := os.ReadFile(path)
	s.must(err)
	edited := regexp.MustCompile(pattern).ReplaceAllString(string(text), replacement)
	if edited == string(text) {
		s.t.Fatalf("%s lacks %s:\n%s", path, pattern, text)
	}
	s.must(os.WriteFile(path, []byte(edited), 0o600))
}

// configure edits a server's file, and reloads it.
func (s *site) configure(m *member, pattern, replacement string) {
	s.t.Helper()
	s.rewrite(m.config, pattern, replacement)
	s.signal(m, syscall.SIGHUP)
}

// mergeMode pushes a commit that sets a host's mode, or removes it.
func (s *site) mergeMode(host, mode string) {
	s.t.Helper()
	if mode != "" {
		mode = fmt.Sprintf("  mode = %q\n", mode)
	}
	s.rewrite(filepath.Join(s.checkout().dir, "site.np.hcl"), `(host "`+host+`" \{\n)(  mode = .*\n)?`, "${1}"+mode)
	s.push("Change the mode of " + host)
}

// roll begins a roll whose script can call the function lab for the host at hand.
func (s *site) roll(script string) *process {
	s.t.Helper()
	lab, err := filepath.Abs("../../../examples/lab/lab")
	s.must(err)
	f := s.checkout()
	f.env = append(f.env, "LAB="+lab, "NAME="+s.lab.Name)
	return f.begin("roll", "-auto-approve", "-run", `lab() { "$LAB" "$1" -name "$NAME" "$HOST"; }; `+script)
}

// onDisk runs a script that has the path of a server's small disk as $0, and its data_dir as $1.
func (s *site) onDisk(m *member, script string) {
	s.t.Helper()
	line := append(m.disk.CommandPrefix(m.machine), "sh", "-c", script, m.disk.Path,
		filepath.Join(filepath.Dir(m.config), "data"))
	if out, err := exec.Command(line[0], line[1:]...).CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// buildAhead builds a program whose member takes it to be two days later. Linux has no namespace for the wall clock.
func (s *site) buildAhead() string {
	s.t.Helper()
	source, err := filepath.Abs("../../../cluster/node.go")
	s.must(err)
	dir := s.t.TempDir()
	edited, overlay, program := filepath.Join(dir, "node.go"), filepath.Join(dir, "overlay"), filepath.Join(dir, "novaplan")
	s.shell(`cp "$0" "$1"`, source, edited)
	s.rewrite(edited, `o\.Now = time\.Now`, "o.Now = func() time.Time { return time.Now().Add(48 * time.Hour) }")
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{source: edited}})
	s.must(err)
	s.must(os.WriteFile(overlay, text, 0o600))
	build := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-overlay", overlay, "-o", program, "./cmd/novaplan")
	build.Dir, build.Env = filepath.Dir(filepath.Dir(source)), append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, out)
	}
	return program
}
