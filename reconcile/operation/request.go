package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A domain's stamp has the id of the last request that something was done to it for. Whoever defines a domain writes it
// with the rest; what changes no definition notes it here.

// lookAndNote is look, and notes the request.
func lookAndNote() Step {
	s := look()
	s.Does += " Write the request's id into the stamp."
	s.Is = func(ctx context.Context, j *Job) (bool, error) {
		d, err := j.ours(ctx)
		if err != nil {
			return false, err
		}
		j.looked = d
		return d.Stamp.Request == j.op.Request, nil
	}
	s.Do = func(ctx context.Context, j *Job) error { return j.note(ctx, j.looked) }
	return s
}

// awake is the last step of what lets a guest run. One that wakes up has the stamp that it fell asleep with.
func awake() Step {
	return Step{Name: "verify", Does: "Read back that it runs, with the request's id in its stamp.",
		Is: func(ctx context.Context, j *Job) (bool, error) {
			d, err := j.here(ctx)
			return err == nil && d.Power == hypervisor.PowerRunning && d.Stamp.Request == j.op.Request, err
		},
		Do: func(ctx context.Context, j *Job) error {
			if err := j.runs(ctx); err != nil {
				return err
			}
			d, err := j.ours(ctx)
			if err != nil {
				return err
			}
			return j.note(ctx, d)
		}}
}

// note writes the request's id into the stamp of a domain that was just read, and leaves the rest of it as it is. A
// host that refuses doesn't keep anybody from anything: it is for people to read.
func (j *Job) note(ctx context.Context, d *hypervisor.Domain) error {
	if d.Stamp.Request == j.op.Request {
		return nil
	}
	h, err := j.claimed(ctx, j.inst.Host)
	if err != nil {
		return err
	}
	stamp := *d.Stamp
	stamp.Request = j.op.Request
	if err := h.SetStamp(ctx, j.inst.UUID, stamp); silent(err) {
		return fmt.Errorf("stamp: %w", err)
	} else if err != nil {
		j.log.Warn("the stamp doesn't get the request's id", "error", err)
	}
	return nil
}
