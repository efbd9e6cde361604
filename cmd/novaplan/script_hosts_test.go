package main

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// hosts sends a line of the simulator's fault language: hosts [-dir SIM_DIR] tell kvm-a 192.0.2.7
//
// Without -dir it goes to the hosts of the current folder. Only hold, await and release work beside a running apply,
// watch or server.
func hosts(ts *testscript.TestScript, _ bool, args []string) {
	dir := folderHosts
	if len(args) > 2 && args[0] == "-dir" {
		dir, args = args[1], args[2:]
	}
	ts.Check(doOnHosts(ts.MkAbs(dir), strings.Join(args, " ")))
}

// folderHosts is where a spec folder keeps its simulated hosts.
const folderHosts = ".novaplan/sim/hosts"

// hangGuard ends a wait for a sign that never comes. No passing test waits for it.
const hangGuard = 2 * time.Minute

// doOnHosts executes a line of the fault language on the simulated hosts in dir.
func doOnHosts(dir, line string) error {
	ctx, cancel := context.WithTimeout(context.Background(), hangGuard)
	defer cancel()
	return sim.DoIn(ctx, dir, line)
}

// behind does something on a simulated host behind novaplan's back:
// behind HOST destroy|pause|undefine|age|deaf|write|write=N ADDRESS
func behind(ts *testscript.TestScript, _ bool, args []string) {
	w, err := sim.Open(ts.MkAbs(folderHosts), sim.Options{})
	ts.Check(err)
	defer w.Close()
	ctx := context.Background()
	host := w.OpenDirect(args[0])
	domains, err := host.ListDomains(ctx)
	ts.Check(err)
	for _, d := range domains {
		if d.Stamp != nil && d.Stamp.Address == args[2] {
			if args[1] == "write" {
				w.StallGuests(args[0])
				return
			}
			var value uint32
			if _, err := fmt.Sscanf(args[1], "write=%d", &value); err == nil { // to its first disk
				_, err := w.WriteDisk(args[0], d.UUID, 0, value)
				ts.Check(err)
				return
			}
			if args[1] == "deaf" {
				w.SetIgnoresShutdown(args[0], d.UUID, true)
				return
			}
			ts.Check(tamper(ctx, host, args[1], d))
			return
		}
	}
	ts.Fatalf("%s is not on %s", args[2], args[0])
}

var createdAt = regexp.MustCompile(`"created_at":"[-\d]+`)

func tamper(ctx context.Context, host hypervisor.Host, verb string, d hypervisor.Domain) error {
	switch verb {
	case "pause":
		return host.PauseDomain(ctx, d.UUID)
	case "destroy":
		return host.DestroyDomain(ctx, d.UUID)
	case "age": // backdates by years the stamp that a takeover reads
		stamp := *d.Stamp
		stamp.Record = createdAt.ReplaceAllString(stamp.Record, `"created_at":"2020-06-15`)
		return host.SetStamp(ctx, d.UUID, stamp)
	}
	if err := host.DestroyDomain(ctx, d.UUID); err != nil {
		return err
	}
	return host.UndefineDomain(ctx, d.UUID)
}

// told matches a simulated guest's current config drive: told ADDRESS REGEXP
func told(ts *testscript.TestScript, not bool, args []string) {
	w, err := sim.Open(ts.MkAbs(folderHosts), sim.Options{})
	ts.Check(err)
	defer w.Close()
	for _, d := range w.Truth().Domains {
		if d.Stamp == nil || d.Stamp.Address != args[0] {
			continue
		}
		for _, file := range d.Disks {
			if !strings.Contains(file, "config") {
				continue
			}
			var drive bytes.Buffer
			pool := hypervisor.Pool{Path: path.Dir(file), Shared: true}
			ts.Check(w.OpenDirect(d.Host).DownloadVolume(context.Background(), pool, path.Base(file), &drive, nil))
			if regexp.MustCompile(args[1]).Match(drive.Bytes()) == not {
				ts.Fatalf("the config drive of %s matches %q: %t", args[0], args[1], !not)
			}
			return
		}
	}
	ts.Fatalf("%s has no config drive", args[0])
}
