package progress

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/escape"
)

// Reporter shows the events of an apply.
type Reporter interface {
	Report(wire.Event) error
	Close()
}

// NewJSON returns a reporter that writes each event as one line of JSON.
func NewJSON(w io.Writer) Reporter { return jsonReporter{json.NewEncoder(w)} }

// NewText returns a reporter that writes lines to c.Err, with progress bars if that is a terminal.
func NewText(c *cli.Context, plan *wire.Plan) Reporter {
	l := NewLines(c.Err, c.Palette(c.Err))
	l.SetPlan(c.Tenant, plan)
	if f, ok := escape.Raw(c.Err).(*os.File); ok && term.IsTerminal(f.Fd()) && c.Getenv("TERM") != "dumb" {
		return newBars(l, f)
	}
	return l
}

// jsonReporter writes each event on a line of its own.
type jsonReporter struct{ *json.Encoder }

func (j jsonReporter) Report(e wire.Event) error { return j.Encode(e) }

func (jsonReporter) Close() {}

// Lines is a Reporter that writes one line when an operation starts, one when it ends, and some during a long copy.
type Lines struct {
	w       io.Writer
	tenant  string // whose prefix is left out
	labels  Labels
	paint   render.Palette
	begun   map[string]bool
	started map[string]time.Time
	shown   map[string]time.Time // when an operation last had a line about a copy

	warnings warnings
}

// NewLines returns a reporter that writes plain lines to w.
func NewLines(w io.Writer, paint render.Palette) *Lines {
	return &Lines{
		w: w, paint: paint, begun: map[string]bool{}, started: map[string]time.Time{}, shown: map[string]time.Time{},
	}
}

// SetPlan sets the plan from which host names and the wording of actions are taken, and the tenant whose prefix is
// left out.
func (l *Lines) SetPlan(tenant string, plan *wire.Plan) {
	l.tenant, l.labels = tenant, NewLabels(render.Local(tenant, plan))
}

// Reset forgets the operations that were reported so far.
func (l *Lines) Reset() {
	clear(l.begun)
	clear(l.started)
	l.warnings = warnings{}
	clear(l.shown)
}

// Close does nothing, because lines are not buffered.
func (l *Lines) Close() {}

// Report writes a line if the event starts or ends an operation, is a warning or note, or is a due report of a copy.
func (l *Lines) Report(e wire.Event) error {
	e = *render.Local(l.tenant, &e)
	o := e.Operation
	switch {
	case e.Type == wire.EventSettled:
		return l.countWarnings()
	case o == nil:
		return nil
	case e.Type == wire.EventFinished:
		return l.printFinished(o, e.At)
	case (e.Step == state.StepRoute || e.Step == state.StepWarning) && e.Message != "":
		return l.printWarning(o, e.Message)
	case e.Step == state.StepNote:
		_, err := fmt.Fprintf(l.w, "%s: %s\n", l.labels.Subject(o), escape.Line(e.Message))
		return err
	case !l.begun[o.ID] && o.Phase == "running":
		l.begun[o.ID], l.started[o.ID] = true, e.At
		_, err := fmt.Fprintf(l.w, "%s: %s ...\n", l.labels.Subject(o), l.labels.action(o))
		return err
	case e.Transfer() != nil && l.begun[o.ID] && render.IsTransferDue(l.started[o.ID], l.shown[o.ID], e.At):
		l.shown[o.ID] = e.At
		_, err := fmt.Fprintf(l.w, "%s: %s: %s\n", l.labels.Subject(o), escape.Line(e.Step), render.Transfer(e.Transfer()))
		return err
	}
	return nil
}

func (l *Lines) printFinished(o *wire.Operation, at time.Time) error {
	took := ""
	if t, ok := l.started[o.ID]; ok && at.Sub(t) >= time.Second {
		took = fmt.Sprintf(" (%s)", render.Duration(int(at.Sub(t).Round(time.Second)/time.Second)))
	}
	verdict := l.paint.Good(o.Phase)
	if o.Phase != "done" {
		verdict = l.paint.Bad(o.Phase) // The summary gives the reason.
	}
	forced := ""
	if o.Forced && o.Phase == "done" {
		forced = ", with its power cut because it didn't shut down in time (see shutdown_timeout)"
	}
	_, err := fmt.Fprintf(l.w, "%s: %s %s%s%s\n", l.labels.Subject(o), l.labels.action(o), verdict, took, forced)
	return err
}
