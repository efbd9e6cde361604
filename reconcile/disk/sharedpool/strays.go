package sharedpool

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// libvirt's autostart passes by the guard, once in each boot of a host. If a share is missing then, a guest may start
// on old files under the mount point, and go on writing to them after the share has been mounted over them. Such a
// guest is a stray; see state.Instance.Stray.

// Straying is what was found out about a guest that has autostart.
type Straying struct {
	IsStray bool
	// Obstacle says why the guest isn't known to use only its shares, and what to do. It is "" if the guest is.
	Obstacle string
	// IsSettled is set if nothing more can be learnt in this boot of its host.
	IsSettled bool
}

// mayStray reports whether libvirt may have started a guest that has a disk in a share with an identity.
func mayStray(st state.State, in *state.Instance) bool {
	return st.MayStray(in) &&
		len(identitiesOf(st, writtenFiles(in)...)) > 0
}

func writtenFiles(in *state.Instance) (files []string) {
	for _, d := range in.BackedUpDisks() {
		if !d.Volume.ReadOnly {
			files = append(files, d.Path)
		}
	}
	return files
}

// FindStrays returns the strays of a host that aren't frozen yet. It changes nothing. boot is the ID of the host's boot
// if this look was the first conclusive one in it.
func (g *Guard) FindStrays(ctx context.Context, host spec.Address) (strays []*state.Instance, boot string, err error) {
	st := g.Record.State()
	guests := residentsWhere(st, host, func(in *state.Instance) bool { return mayStray(st, in) })
	if len(guests) == 0 {
		return nil, "", nil
	}
	boot, isChecked, err := g.readBoot(ctx, host)
	if err != nil || isChecked {
		return nil, "", err
	}
	found, errs := make([]Straying, len(guests)), make([]error, len(guests))
	loop.Parallel(len(guests), parallelProbes, func(i int) {
		if known, _ := g.settled.Load(guests[i].UUID); known == boot {
			found[i].IsSettled = true
			return
		}
		found[i], errs[i] = g.JudgeStraying(ctx, guests[i])
		if found[i].IsSettled && boot != "" {
			g.settled.Store(guests[i].UUID, boot)
		}
	})
	now := g.Record.State()
	for i, in := range guests {
		is, _ := now.Instances.Get(string(in.Address))
		isUntouched := is == in && now.Busy(in.Address) == nil // An operation looks by itself.
		if isUntouched && found[i].IsStray {
			strays = append(strays, in)
		}
		if !isUntouched || !found[i].IsSettled {
			boot = ""
		}
	}
	return strays, boot, errors.Join(errs...)
}

// DoubtedFiles returns the disks of those guests of a host that are strays, or may be.
func (g *Guard) DoubtedFiles(ctx context.Context, host spec.Address) map[string]bool {
	files := map[string]bool{}
	isChecked := sync.OnceValue(func() bool {
		_, isChecked, _ := g.readBoot(ctx, host)
		return isChecked
	})
	for _, in := range residentsWhere(g.Record.State(), host, func(in *state.Instance) bool {
		return in.Stray || in.HasAutostart() && !isChecked()
	}) {
		for _, d := range in.Disks {
			files[d.Path] = true
		}
	}
	return files
}

// parallelProbes is how many guests of a host are looked at at once. Each look starts a small QEMU.
const parallelProbes = 4

func residentsWhere(st state.State, host spec.Address, fits func(*state.Instance) bool) (all []*state.Instance) {
	for _, a := range st.Residents(host) {
		if in, ok := st.Instances.Get(string(a)); ok && in.Host == host && fits(in) {
			all = append(all, in)
		}
	}
	return all
}

// FreezeStrays freezes the strays of a host. It looks for them until one look in the host's boot has been conclusive.
func (g *Guard) FreezeStrays(ctx context.Context, host spec.Address) error {
	strays, boot, err := g.FindStrays(ctx, host)
	for _, in := range strays {
		err = errors.Join(err, g.freeze(ctx, in))
	}
	if err == nil && boot != "" {
		_, err = g.Record.Propose(ctx, state.Command{NoteCheckedBoot: &state.NoteCheckedBoot{Host: host, Boot: boot}})
	}
	return err
}

// FreezeIfStray is FreezeStrays for one guest, whose operation is about to begin. It reports whether that is a stray.
func (g *Guard) FreezeIfStray(ctx context.Context, in *state.Instance) (bool, error) {
	if !mayStray(g.Record.State(), in) {
		return false, nil
	}
	if _, isChecked, err := g.readBoot(ctx, in.Host); err != nil || isChecked {
		return false, err
	}
	found, err := g.JudgeStraying(ctx, in)
	if err != nil || !found.IsStray {
		return false, err
	}
	return true, g.freeze(ctx, in)
}

// onHost calls f with a host and a deadline.
func (g *Guard) onHost(
	ctx context.Context, address spec.Address, f func(context.Context, *spec.Host, hypervisor.Host) error,
) error {
	block, err := g.Block(address)
	if err != nil {
		return err
	}
	conn, err := g.Connect(ctx, block)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(conn, 2*lookTimeout))
	defer cancel()
	return f(ctx, block, conn)
}

// readBoot returns the ID of a host's boot, or "" if it doesn't tell, and whether its strays were looked for since.
func (g *Guard) readBoot(ctx context.Context, address spec.Address) (boot string, isChecked bool, err error) {
	err = g.onHost(ctx, address, func(ctx context.Context, _ *spec.Host, conn hypervisor.Host) (err error) {
		if boot, err = bootOf(ctx, conn); err != nil && !hypervisor.IsUnanswered(err) {
			boot, err = "", nil
		}
		return err
	})
	h, ok := g.Record.State().Hosts.Get(string(address))
	return boot, err == nil && ok && boot != "" && h.CheckedBoot == boot, err
}

// JudgeStraying finds out whether a guest runs, or last ran, on the files that its shares have.
func (g *Guard) JudgeStraying(ctx context.Context, in *state.Instance) (found Straying, err error) {
	err = g.onHost(ctx, in.Host, func(ctx context.Context, block *spec.Host, conn hypervisor.Host) error {
		d, err := conn.GetDomain(ctx, in.UUID)
		if err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
		st, files := g.Record.State(), writtenFiles(in)
		found.IsSettled = true
		for _, id := range identitiesOf(st, files...) {
			seen, err := g.lookAt(ctx, block, conn, id)
			if seen != sightSame {
				found = Straying{Obstacle: fmt.Sprintf("%s doesn't see the original of %s: %s", block.Name, id.Path,
					g.adviseOnOther(st.Whole(), id))}
			}
			switch {
			case seen == sightOther && d.Power.Active():
				found.IsStray = true
			case seen == sightOther && d.Autostart: // It has run and gone off, if it has found its files.
				var infos map[string]hypervisor.FileInfo
				infos, err = conn.StatFiles(ctx, files)
				found.IsStray = len(infos) == len(files)
			case seen == sightSame && d.Power.Active():
				found, err = judgeLock(ctx, block, conn, d, files, id.Path)
			}
			if hypervisor.IsUnanswered(err) {
				return err
			} else if found.Obstacle != "" {
				break
			}
		}
		return nil
	})
	found.IsSettled = found.IsSettled && err == nil
	return found, err
}

// judgeLock looks whether an active domain has locked the first of its files that is in a directory.
func judgeLock(
	ctx context.Context, block *spec.Host, conn hypervisor.Host, d hypervisor.Domain, files []string, dir string,
) (Straying, error) {
	i := slices.IndexFunc(files, func(file string) bool {
		return path.Dir(file) == dir && slices.Contains(d.Disks, file)
	})
	prober, can := hypervisor.As[hypervisor.LockProber](conn)
	if i < 0 || !can {
		return Straying{IsSettled: true}, nil
	}
	shutDown := fmt.Sprintf("shut it down, from inside or with `virsh shutdown %s` on %s", d.Name, block.Name)
	isLocked, err := prober.IsLocked(ctx, files[i])
	if err != nil {
		return Straying{Obstacle: fmt.Sprintf("it is unknown which files it runs on (%v): %s", err, shutDown),
			IsSettled: errors.Is(err, hypervisor.ErrUnsupported)}, err
	} else if isLocked {
		return Straying{IsSettled: true}, nil
	}
	after, err := conn.GetDomain(ctx, d.UUID)
	isWriter := func(d hypervisor.Domain) bool { // QEMU has no locks while it starts or migrates.
		return !d.Migrating && !d.Held && slices.Contains(d.Disks, files[i]) &&
			(d.Power == hypervisor.PowerRunning || d.PauseReason == "user" || d.PauseReason == "ioerror")
	}
	if err != nil || !isWriter(d) || !isWriter(after) {
		return Straying{Obstacle: "its domain is starting or stopping: try again"}, err
	}
	return Straying{IsStray: true, Obstacle: fmt.Sprintf("it still runs on files that %s hides: %s", dir, shutDown)}, nil
}

// freeze also switches the guest's autostart off, or the next boot would give it the share's files unasked.
func (g *Guard) freeze(ctx context.Context, in *state.Instance) error {
	result, err := g.Record.Propose(ctx, state.Command{
		Freeze: &state.Freeze{Instance: in.Address, Why: state.StrayReason, Stray: true},
	})
	if err != nil || result.Refused != nil || !g.Record.State().ControlsAutostart(in) {
		return err
	}
	return g.onHost(ctx, in.Host, func(ctx context.Context, _ *spec.Host, conn hypervisor.Host) error {
		return conn.SetAutostart(ctx, in.UUID, false)
	})
}
