package transfer

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Env is what the copies of one operation need from it. It keeps no state: what a later copy or a later run has to
// know is committed as steps of the operation.
type Env struct {
	State func() state.State
	// Host returns a host that may be changed, and Pool one on which a pool is usable too.
	Host func(context.Context, spec.Address) (hypervisor.Host, error)
	Pool func(context.Context, spec.Address, hypervisor.Pool) (hypervisor.Host, error)
	// Create makes temporary files.
	Create CreateFunc
	Routes Routes

	// Commit commits a step. Steps returns the rest of each committed step that has a prefix, oldest first.
	Commit func(ctx context.Context, step string) error
	Steps  func(prefixes ...string) []string

	// CheckLeader, unless it is nil, fails if this process may no longer change a host.
	CheckLeader func() error

	// Progress returns the callback for an activity, such as "copying root.qcow2".
	Progress func(activity string) disk.Progress
	Warn     func(message string, logAttrs ...any)

	// Copier is the UUID for the copiers that send, checksum or compress a file.
	Copier string
	// CallerEndsCopiers says that the operation has committed that it may have such copiers, and ends them by itself.
	CallerEndsCopiers bool
	// BytesPerSecond limits checksums and compressions, unless it is 0.
	BytesPerSecond int64
	// NoSamples has the controller compare all of a file that was sent, if its hosts could compare only samples.
	NoSamples bool
	// Pace, unless it is nil, gets the data that the controller relays, and may hold it up.
	Pace io.Writer
}

// Routes knows the ways between hosts.
type Routes interface {
	// Find returns the address and the settings with which one host sends files to another.
	Find(ctx context.Context, from, to spec.Address) (hypervisor.SendRequest, error)
	// Forget makes the next Find test the way again.
	Forget(from, to spec.Address)
}

func (e *Env) hostName(address spec.Address) string {
	if desired := e.State().Desired; desired != nil && desired.Index.Hosts[address] != nil {
		return desired.Index.Hosts[address].Name
	}
	return address.Short()
}

func (e *Env) paced(content io.Reader) io.Reader {
	if e.Pace == nil {
		return content
	}
	return io.TeeReader(content, e.Pace)
}

func (e *Env) describe(ctx context.Context, at disk.Ref) (File, error) {
	h, err := e.Pool(ctx, at.Host, at.Pool)
	if err != nil {
		return File{}, err
	}
	v, err := at.Get(ctx, h)
	return File{at, v}, err
}

// Warning returns the message for a detour of something with a name.
func (d Detour) Warning(name string) string {
	return fmt.Sprintf("%s goes through the controller, because %s", name, d)
}

// copyProgress returns the callback for a host's copy and its comparison. It warns if that is incomplete.
func (e *Env) copyProgress(verb, name string) func(hypervisor.SendProgress) {
	var warned sync.Once
	return func(now hypervisor.SendProgress) {
		if now.Uncompared {
			e.Warn("the copy of " + name + " isn't compared, because its host denies access to QEMU's monitor")
			return
		}
		activity := verb
		if now.Comparing {
			activity = "comparing"
		}
		if now.Sampling {
			activity = "comparing samples of"
			warned.Do(func() {
				e.Warn("only samples of the copy of " + name + " are compared, because its host's QEMU can't compare disks")
			})
		}
		e.Progress(activity+" "+name)(now.Done, now.Total)
	}
}
