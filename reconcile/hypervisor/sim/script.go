package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Usage describes the fault language of Do and DoIn.
const Usage = `down|cut|hang|up HOST              condition of the host
fail|drop|lose HOST METHOD          the call fails; gets lost; takes effect, its answer gets lost
delay|late HOST METHOD DURATION     takes effect and answers later; ErrUnknown now, effect later
hold HOST METHOD                    the calls wait before they are sent, in whichever process has the hosts open
await HOST METHOD [N]               returns once a call, or N at a time, wait at that hold
release HOST METHOD [N]             ends that hold; with N, awaits so many calls and lets only them pass
stick|break|tear HOST               migrations from HOST never end; fail half way; fail in post-copy
deaf|hears HOST [UUID]              guests ignore the power button; heed it again
unready HOST N                      the next N boots there never get ready; with 0, all its guests do
tell HOST ADDRESS[,ADDRESS]         the agents of all guests there say that they have these
full|free HOST [POOL]               the pool has no space; has space again
unmount|mount HOST POOL             a shared pool vanishes from the host; is back
stale HOST POOL                     the same, but the host has an old copy of its files under that path
mirror HOST POOL                    the same, but that copy is a snapshot, which keeps the times of the files
stall|unstall HOST [POOL]           the pool's storage hangs, or else libvirt's storage driver; answers again
stop|start HOST POOL                a local pool is inactive; active again
unplug|plug HOST NETWORK            a bridge or libvirt network vanishes from the host; is back
manual|transient HOST NAME          a libvirt network, or the pool that mounts a path, has no autostart; no definition
inactive|autostart HOST NAME        such a network is stopped; either is started, and has autostart again
resize HOST GLOB MIB                the files that match get that virtual size
delete HOST GLOB                    the files that match are deleted
touch HOST GLOB                     the files that match get a new mtime
switch HOST[/PLUG] FAULT            its BMC or outlet: works, silent, dies (with the host), stuck, late, lies (says off)
lease HOST cut|back                 the host can't renew its lease; can again
watchdog HOST off|on                its guests would outlive its lease; wouldn't
ceph POOL hang|resume               a Ceph pool, such as rbd:vms, hangs; answers again
ceph HOST cut|back                  the host is cut off from Ceph; reaches it again
edit HOST SORT                      all guests there are edited by hand: cache, title (live), usb, slots, autostart
unlink HOST                         its guests lose their autostart, even while it is down
reinstall|wipe|replace HOST         it loses its claim and domains; its local files; its UUID
clear [HOST]                        no more faults in calls
HOST and METHOD may be *; METHOD event loses events (drop). Faults of calls may end with xN (N times), p=0.N (chance) and
err=KIND (refused, state, notfound, exists, nospace, unreachable, unsupported).
Only sim.DoIn takes hold, await and release.`

var failures = map[string]error{
	"refused":     hypervisor.ErrRefused,
	"state":       hypervisor.ErrState,
	"notfound":    hypervisor.ErrNotFound,
	"exists":      hypervisor.ErrExists,
	"nospace":     hypervisor.ErrNoSpace,
	"unreachable": hypervisor.ErrUnreachable,
	"unsupported": hypervisor.ErrUnsupported,
}

// Do executes one line of the fault language that Usage describes and scenario scripts use.
func (w *World) Do(line string) error {
	words := strings.Fields(line)
	if len(words) == 0 {
		return fmt.Errorf("simulated fault: empty line")
	}
	if isAboutHolds(words[0]) {
		return fmt.Errorf("simulated fault %q: it acts on the hosts' folder from outside, through sim.DoIn", line)
	}
	if err := w.do(words[0], words[1:]); err != nil {
		return fmt.Errorf("simulated fault %q: %w", line, err)
	}
	return nil
}

func (w *World) do(verb string, args []string) error {
	switch verb {
	case "clear":
		w.ClearFaults(strings.Join(args, " "))
		return nil
	case "fail", "drop", "lose", "delay", "late", "stick", "break", "tear":
		f, err := parseFault(FaultKind(verb), args)
		if err == nil {
			w.Inject(f)
		}
		return err
	case "resize", "delete", "touch", string(Manual), string(Transient), string(Inactive), string(Autostart):
		return w.doByHand(verb, args)
	}
	return w.doToHost(verb, args)
}

func (w *World) doToHost(verb string, args []string) error {
	if len(args) == 0 || len(args) > 2 {
		return fmt.Errorf("want %s HOST and at most one more word", verb)
	}
	rest := strings.Join(args[1:], "")
	switch verb {
	case "down", "cut", "hang", "up":
		conditions := map[string]Condition{"down": Down, "cut": Cut, "hang": Hung, "up": Up}
		w.SetCondition(args[0], conditions[verb])
	case "unlink":
		w.RemoveAutostart(args[0])
	case "reinstall":
		w.Reinstall(args[0])
	case "wipe":
		w.Wipe(args[0])
	case "replace":
		w.ReplaceBoard(args[0])
	case "deaf", "hears":
		w.SetIgnoresShutdown(args[0], rest, verb == "deaf")
	case "unready":
		n, err := strconv.Atoi(rest)
		if err != nil {
			return fmt.Errorf("want unready HOST N")
		}
		w.SetFailingBoots(args[0], n)
	case "tell":
		w.SetGuestAddresses(args[0], "", strings.Split(rest, ",")...)
	case "full", "free":
		w.SetPoolFull(args[0], rest, verb == "full")
	case "unmount", "mount", "stale", "mirror":
		if rest == "" {
			return fmt.Errorf("want %s HOST POOL", verb)
		}
		w.SetPoolUnmounted(args[0], rest, verb != "mount")
		if verb == "stale" {
			w.LeaveOldCopy(args[0], rest)
		} else if verb == "mirror" {
			w.MountSnapshot(args[0], rest)
		}
	case "stall", "unstall":
		if rest == "" {
			w.SetStorageHung(args[0], verb == "stall")
		} else {
			w.SetPoolHung(args[0], rest, verb == "stall")
		}
	case "stop", "start":
		if rest == "" {
			return fmt.Errorf("want %s HOST POOL", verb)
		}
		w.SetPoolInactive(args[0], rest, verb == "stop")
	case "unplug", "plug":
		if rest == "" {
			return fmt.Errorf("want %s HOST NETWORK", verb)
		}
		w.SetNetworkMissing(args[0], rest, verb == "unplug")
	case "switch", "lease", "watchdog", "ceph", "edit":
		return w.runDeviceCommand(verb, args[0], rest)
	default:
		return fmt.Errorf("unknown verb; the language is:\n%s", Usage)
	}
	return nil
}

// runDeviceCommand carries out a script's command for a host's power switch, lease, watchdog or Ceph, or an edit.
func (w *World) runDeviceCommand(device, host, word string) error {
	faults := []SwitchFault{SwitchWorks, SwitchSilent, SwitchDies, SwitchStuck, SwitchLate, SwitchLies}
	switch {
	case device == "edit":
		return w.editAll(host, word)
	case device == "switch" && slices.Contains(faults, SwitchFault(word)):
		name, plug, _ := strings.Cut(host, "/")
		w.SetSwitchFault(name, plug, SwitchFault(word))
	case device == "lease" && (word == "cut" || word == "back"):
		w.SetLeaseCut(host, word == "cut")
	case device == "watchdog" && (word == "off" || word == "on"):
		w.SetWatchdog(host, word == "on")
	case device == "ceph" && (word == "hang" || word == "resume"):
		w.SetCephHung(host, word == "hang")
	case device == "ceph" && (word == "cut" || word == "back"):
		w.SetCephCut(host, word == "cut")
	default:
		return fmt.Errorf("unknown state of a %s; the language is:\n%s", device, Usage)
	}
	return nil
}

// parseFault reads HOST [METHOD] [DURATION] [xN] [p=F] [err=KIND].
func parseFault(kind FaultKind, args []string) (Fault, error) {
	f := Fault{Kind: kind}
	positions := []*string{&f.Host, &f.Method}
	if kind.affectsMigration() {
		f.Method, positions = "Migrate", positions[:1]
	}
	for _, word := range args {
		if len(positions) > 0 {
			*positions[0], positions = word, positions[1:]
			continue
		}
		if err := f.parseOption(word); err != nil {
			return Fault{}, err
		}
	}
	if len(positions) > 0 {
		return Fault{}, fmt.Errorf("want HOST and, unless it is a migration's, METHOD")
	}
	if (kind == Delay || kind == Late) && f.After <= 0 {
		return Fault{}, fmt.Errorf("want how long, such as 5m")
	}
	return f, nil
}

// parseOption parses one word after the positional arguments.
func (f *Fault) parseOption(word string) error {
	name, value, named := strings.Cut(word, "=")
	var err error
	switch {
	case named && name == "p":
		f.Chance, err = strconv.ParseFloat(value, 64)
	case named && name == "err":
		f.Err = failures[value]
		if f.Err == nil {
			return fmt.Errorf("unknown kind of error %q", value)
		}
	case strings.HasPrefix(word, "x"):
		f.Times, err = strconv.Atoi(word[1:])
	default:
		f.After, err = time.ParseDuration(word)
	}
	return err
}
