package operation

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// serialWatch looks for a text in what a guest has written to its serial port since it booted. The log holds earlier
// boots too, so each start commits a mark first: the log's size and its host.
type serialWatch struct {
	found     string // the text that has appeared
	beganLate bool   // the mark was set after the boot
}

// markSerialLog commits the mark for a boot on a host. A guest without a check of its serial port gets one too, because
// a later edit may give it that.
func (r *Runner) markSerialLog(ctx context.Context, host spec.Address) error {
	if r.watch().Ready == nil || r.inst.Found != nil || r.op.Kind.FromDead() {
		return nil
	}
	h, err := r.host(ctx, host)
	if err != nil {
		return err
	}
	size, err := h.ConsoleLogSize(ctx, r.inst.UUID)
	if err != nil && !isUnanswered(err) {
		r.log.Warn("the serial log can't be read", "error", err) // That is no reason to leave the guest off.
		return nil
	}
	if err != nil {
		return err
	}
	return r.commitOnce(ctx, fmt.Sprintf("%s%d %s", state.StepSerialMark, size, host))
}

// restart forgets what the guest wrote before it rebooted.
func (s *serialWatch) restart(ctx context.Context, r *Runner) error {
	const maxMarks = 50 // A guest in a boot loop must not fill the record.
	s.found = ""
	if len(r.journal().StepsWith(state.StepSerialMark)) > maxMarks {
		return nil
	}
	return r.markSerialLog(ctx, r.inst.Host)
}

// probe returns a lack unless the text is "" or has appeared.
func (s *serialWatch) probe(ctx context.Context, r *Runner, text string) (lack string, err error) {
	if text == "" || text == s.found {
		return "", nil
	}
	st := r.env.Record.State()
	mark := st.SerialMarkFor(r.operationIn(st))
	size, host, _ := strings.Cut(mark, " ")
	from, err := strconv.ParseInt(size, 10, 64)
	if err != nil || spec.Address(host) != r.inst.Host { // Only what it writes from now on is known to be of this boot.
		s.beganLate = true
		return "its serial log can't be read", r.markSerialLog(ctx, r.inst.Host)
	}
	if lack, err = r.probeGuest(ctx, hypervisor.Probe{Serial: text, SerialFrom: from}); lack == "" && err == nil {
		s.found = text
	} else if lack != "" && s.beganLate {
		lack += ", though it may have before the guest came to this host; " + advise.Command("reboot %s", r.address()) +
			" makes it boot again"
	}
	return lack, err
}
