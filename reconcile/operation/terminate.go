package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// terminateSteps remove an instance's domain but leave its disks. Finishing the operation records them as trash, and
// housekeeping deletes them when their retention expires.
func terminateSteps() []Step {
	return []Step{
		{Name: "look", Does: "Check the domain's stamp, if the domain still exists.",
			Is: checkNotForeign, Do: doNothing},
		{Name: "shutdown", Does: "Press the ACPI power button repeatedly until the guest is off or times out.",
			Is: isOff, Do: func(ctx context.Context, r *Runner) error { return r.shutdown(ctx) }},
		{Name: "cut", Does: "Cut the power if the guest is still on.", Is: isOff, Do: forceOff},
		{Name: "undefine", Does: "Undefine the domain and verify that it is gone.", Is: isGone,
			Do: removeOwnDomain},
		{Name: "astray", Does: "Verify that no abandoned migration has moved the domain to another host.",
			Is: checkNotMisplaced, Do: doNothing},
		{Name: "config-drive", Does: "Delete the config drive, which holds no guest data.",
			Do: deleteRecordedConfigDrive},
	}
}

func isGone(ctx context.Context, r *Runner) (bool, error) {
	d, err := r.findDomain(ctx, r.inst.Host, r.inst.Generation)
	return err == nil && d == nil, err
}

// checkNotMisplaced fails if an abandoned migration took effect late and moved the guest to another host. That can't
// happen once the source's domain is gone, so one check after its removal is enough. An unresponsive host is skipped
// only if it is written off: declared off, or released.
func checkNotMisplaced(ctx context.Context, r *Runner) (bool, error) {
	for _, address := range planner.AbandonedDestinations(r.env.Record.State(), r.inst) {
		d, err := r.findDomain(ctx, address, r.inst.Generation+1)
		if err != nil && isSilent(err) {
			st := r.env.Record.State()
			if planner.WrittenOff(st, address) {
				continue
			}
			advice := `mode = "fenced"`
			if st.Desired == nil || st.Desired.Index.Hosts[address] == nil {
				advice = fmt.Sprintf("it left the spec: `novaplan takeover -host-gone '%s'`", address)
			}
			return false, fmt.Errorf("a migration that was given up may have moved it to %s, which doesn't answer: "+
				"make it answer, or if it is off, say so (%s): %w",
				r.hostName(address), advice, err)
		}
		if err != nil {
			return false, err
		}
		if d != nil && d.Power.Active() {
			return false, fmt.Errorf("%w: it is on %s: a migration that was given up has moved it late; plan again",
				ErrInvalid, r.hostName(address))
		}
	}
	return true, nil
}

func deleteRecordedConfigDrive(ctx context.Context, r *Runner) error {
	return r.deleteDisks(ctx, r.inst.Host, r.disks(hypervisor.DiskConfig))
}
