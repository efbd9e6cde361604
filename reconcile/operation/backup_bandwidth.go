package operation

import (
	"context"
	"io"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
)

// backupBandwidth returns how many bytes a second the operation may copy from all its disks together, or 0 for no
// limit. Only backups and scheduled snapshots have one.
func (r *Runner) backupBandwidth() int64 {
	if r.op.Kind != state.Elsewhere && !r.op.MakesBackup() {
		return 0
	}
	desired := r.env.Record.State().Desired
	return int64(desired.Spec.Backup.BandwidthOf(r.op.Subject(), desired.BackupRules(r.op.BackedUp()))) << 20
}

// limitBandwidth returns a writer that keeps to backupBandwidth, also if that is changed meanwhile.
func (r *Runner) limitBandwidth(ctx context.Context, w io.Writer) io.Writer {
	return &pacedWriter{w: w, rate: r.backupBandwidth, paidUntil: time.Now(), sleep: func(d time.Duration) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}}
}

// pacedWriter waits before each write until the bytes so far are within its rate.
type pacedWriter struct {
	w         io.Writer
	rate      func() int64
	sleep     func(time.Duration) error
	paidUntil time.Time
}

// longestBurst is how much lost time a pacedWriter makes up for.
const longestBurst = time.Second

func (p *pacedWriter) Write(data []byte) (int, error) {
	if rate := p.rate(); rate > 0 {
		if time.Since(p.paidUntil) > longestBurst {
			p.paidUntil = time.Now().Add(-longestBurst)
		}
		p.paidUntil = p.paidUntil.Add(time.Duration(len(data)) * time.Second / time.Duration(rate))
		if err := p.sleep(time.Until(p.paidUntil)); err != nil {
			return 0, err
		}
	}
	return p.w.Write(data)
}
