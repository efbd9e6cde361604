//go:build lab

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// One guest obeys its power button. The other only prints that it was pressed.
const listening = `
instance "vm" {
  state  = "running"
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.shared
  nic { network = network.lan }
}

instance "deaf" {
  flavor           = flavor.tiny
  image            = image.deaf
  pool             = pool.shared
  shutdown_timeout = "11s"
  nic { network = network.lan }
}
`

// TestStates takes a guest that counts through the states, then reboots it and locks it.
func TestStates(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const vm, deaf = "instance.vm", "instance.deaf"
	f := newCounterFleet(t, 2, listening)
	f.write("image.np.hcl", `image "deaf" { source = "`+labtest.DeafCounterImage(t)+`" }`)
	f.apply()
	before := f.ticks(vm, deaf)

	f.becomes("running", "paused")
	f.silent(vm, deaf)
	if !f.hasProcess(vm) {
		t.Error("it is paused and has no QEMU")
	}
	f.becomes("paused", "running")
	f.ranOn(before)

	f.becomes("running", "suspended")
	f.silent(vm, deaf)
	if f.hasProcess(vm) {
		t.Error("it is suspended, and its QEMU has its memory still")
	}
	f.becomes("suspended", "running")
	f.ranOn(before)

	serial := f.serial(vm)
	f.becomes("running", "stopped")
	f.hears(serial, `power button: shutting down`)
	if f.hasProcess(vm) {
		t.Error("it is stopped and has a QEMU")
	}
	f.edit("hosts.np.hcl", "  vcpus = 1\n", "  vcpus = 1\n  max_vcpus = 2\n") // comes with its next start
	f.becomes("stopped", "running")
	pressed := f.serial(deaf)
	f.run("reboot", "-hard", deaf).ok()
	if first := f.hears(pressed, `^pressed|data: boots=`); first == "pressed" {
		t.Error("a hard reboot pressed the power button")
	}
	f.bootedAgain(deaf, before[deaf], 1)
	f.bootedAgain(vm, before[vm], 1)
	if in := f.instance(vm); strings.TrimSpace(
		f.lab.Virsh(in.HostName, "vcpucount", in.Domain, "--maximum", "--live")) != "2" {
		t.Error("it was started with the definition that it had")
	}

	serial = f.serial(vm)
	pressed = f.serial(deaf)
	f.run("reboot", vm, deaf).ok().says(deaf+": soft reboot", "with its power cut because it didn't shut down in time")
	f.hears(serial, `power button: shutting down`)
	f.hears(pressed, `^pressed`)
	f.hears(pressed, `^pressed`)
	f.bootedAgain(vm, before[vm], 2)
	f.bootedAgain(deaf, before[deaf], 2)
	f.settled()
	f.locked(vm)
}

// locked locks an instance. Changes to it are rejected with an error that names it, but a drain still moves it.
func (f *fleet) locked(address string) {
	f.t.Helper()
	const why = "the auditors look at it"
	f.edit("instances.np.hcl", "  state  = \"running\"\n", "  state  = \"running\"\n  locked = \""+why+"\"\n")
	f.apply()
	before, host := f.ticks(address), f.instance(address).HostName
	f.run("reboot", address).exits(1).says(address+" is locked ("+why+")", "reboot is refused")
	f.edit("instances.np.hcl", `"running"`, `"stopped"`)
	f.run("plan").exits(1).says(address + " is locked (" + why + ")")
	f.edit("instances.np.hcl", `"stopped"`, `"running"`)
	f.drain(strings.TrimPrefix(host, "kvm"))
	f.apply()
	f.ranOn(before)
	if now := f.instance(address).HostName; now == host {
		f.t.Errorf("it is still on %s, which is drained", host)
	}
	f.settled()
}

// becomes changes the state attribute of the only instance that sets one.
func (f *fleet) becomes(from, to string) {
	f.t.Helper()
	f.edit("instances.np.hcl", `state  = "`+from+`"`, `state  = "`+to+`"`)
	f.apply()
}

// silent fails the test if a guest prints anything while another guest keeps counting.
func (f *fleet) silent(address, other string) {
	f.t.Helper()
	in := f.instance(address)
	path := f.lab.SerialLog(in.HostName, in.Domain)
	had, err := os.Stat(path)
	if err != nil {
		f.t.Fatal(err)
	}
	counts := f.serial(other)
	for range 12 { // three seconds
		if _, err := counts.WaitTick(within(f.t)); err != nil {
			f.t.Fatal(err)
		}
	}
	if has, err := os.Stat(path); err != nil || has.Size() != had.Size() {
		f.t.Errorf("%s is %s and goes on (%v)\n%s", address, in.State, err, f.lastWords(address))
	}
}

// hasProcess reports whether an instance has a QEMU, on any host.
func (f *fleet) hasProcess(address string) bool {
	f.t.Helper()
	processes, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		f.t.Fatal(err)
	}
	guest := regexp.MustCompile(`guest=` + regexp.QuoteMeta(f.instance(address).Domain) + `\b`)
	for _, p := range processes {
		if line, err := os.ReadFile(p); err == nil && guest.Match(line) { // one that has just ended can't be read
			return true
		}
	}
	return false
}

// bootedAgain waits until a guest counts, and fails the test unless it booted that often since, from the same disk.
func (f *fleet) bootedAgain(address string, since labtest.Tick, times int) {
	f.t.Helper()
	if now := f.ticks(address)[address]; now.Boots != since.Boots+times {
		f.t.Errorf("%s: boot %d was before, and now is boot %d: want %d more\n%s",
			address, since.Boots, now.Boots, times, f.lastWords(address))
	}
}
