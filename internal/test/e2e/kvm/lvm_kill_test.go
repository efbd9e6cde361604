//go:build lab

package kvm

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// killInEachStep runs a command, and then applies until its work is done. Each process is killed in the first step that
// none before it was killed in. Each also leads a new raft term, and finds its predecessor's calls unanswered.
func (f fleet) killInEachStep(command ...string) {
	f.Helper()
	killed := map[string]bool{}
	for f.killInNewStep(killed, command) {
		command = []string{"apply"}
	}
	if len(killed) == 0 {
		f.Fatalf("%s had no steps", command)
	}
}

func (f fleet) killInNewStep(killed map[string]bool, command []string) bool {
	f.Helper()
	cmd := f.command(append(command, "-auto-approve", "-json")...)
	cmd.Stderr = f.Output()
	out, err := cmd.StdoutPipe()
	f.must(err)
	f.must(cmd.Start())
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	var said strings.Builder
	for lines.Scan() {
		var e wire.Event
		f.must(json.Unmarshal(lines.Bytes(), &e))
		fmt.Fprintln(&said, lines.Text())
		if step := stepOf(e); step != "" && !killed[step] {
			killed[step] = true
			cmd.Process.Kill()
			if f.Logf("%s: %v", step, cmd.Wait()); cmd.ProcessState.ExitCode() > 0 {
				f.Fatalf("%s failed before it was killed:\n%s", command, &said)
			}
			return true
		}
	}
	f.must(lines.Err())
	if err := cmd.Wait(); err != nil {
		f.Fatalf("%s: %v\n%s", command, err, &said)
	}
	return false
}

// stepOf names the step that an event announces, if it does.
func stepOf(e wire.Event) string {
	for _, s := range operation.Steps() {
		if op := e.Operation; op != nil && op.Kind == string(s.Kind) && op.Action == string(s.Action) &&
			slices.ContainsFunc(s.Steps, func(step operation.Step) bool { return step.Name == e.Step }) {
			return strings.TrimSpace(op.Kind + " " + op.Action + "/" + e.Step)
		}
	}
	return ""
}

// killsInGroups takes one guest through the operations that create, copy and delete logical volumes. It gets a new
// pattern before each, and must have the right one afterwards. emptyGroups then finds any volume that was left over.
func killsInGroups(f fleet) {
	const address = "instance.kim"
	declare := func(lines ...string) { f.setCounter("kim", append(lines, `shutdown_timeout = "1s"`)...) }
	try := func(pool string, want, next byte, command ...string) {
		f.Helper()
		f.killInEachStep(command...)
		in := f.instances()[address]
		disk := f.diskOf(in, 0)
		f.want(in.State+" "+disk, "running "+pool+"/")
		f.wantPattern(in.HostName, disk, want)
		f.writePattern(in.HostName, disk, next)
	}
	f.setGroupModes("active", "active")
	declare("pool = pool.own")
	try("/dev/own", 0, 'a', "apply")
	try("/dev/own", 'a', 'b', "migrate", address)
	try("/dev/own", 'b', 'c', "migrate", "-cold", address)
	declare("pool = pool.san")
	try("/dev/san", 'c', 'd', "apply")
	try("/dev/san", 'd', 'e', "snapshot", "-all-disks=false", "-name", "before", address)
	try("/dev/san", 'e', 'f', "migrate", address)
	try("/dev/san", 'd', 'g', "restore", "-snapshot", "before", address)
	try("/dev/san", 0, 'h', "rebuild", address)
	try("/dev/san", 'g', 'i', "revert", address)
	declare("pool = pool.san", `state = "shelved"`)
	f.killInEachStep("apply")
	declare("pool = pool.san")
	try("/dev/san", 'i', 'j', "apply")
	f.run("snapshot", "delete", "before", "-auto-approve")
	f.must(os.Remove(f.path("kim.np.hcl")))
	f.killInEachStep("apply")
}
