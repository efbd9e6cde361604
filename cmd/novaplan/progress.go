package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/charmbracelet/x/term"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/internal/escape"
)

// reporter shows what happens during an apply.
type reporter interface {
	event(wire.Event) error
	close()
}

func (a *applying) reporter() reporter {
	if a.flags.json {
		return newJSONEvents(a.c.Out)
	}
	return newTextReporter(a.c, a.p.plan)
}

// newJSONEvents returns a reporter that writes each event as one line of JSON.
func newJSONEvents(w io.Writer) reporter { return jsonEvents{json.NewEncoder(w)} }

// newTextReporter returns a reporter that writes lines to c.Err, with progress bars if that is a terminal.
func newTextReporter(c *cli, plan *wire.Plan) reporter {
	l := newLines(c.Err, c.palette(c.Err))
	l.SetPlan(plan)
	if f, ok := escape.Raw(c.Err).(*os.File); ok && term.IsTerminal(f.Fd()) && c.env("TERM") != "dumb" {
		return newBars(l, f)
	}
	return l
}

// jsonEvents writes each event on a line of its own.
type jsonEvents struct{ *json.Encoder }

func (j jsonEvents) event(e wire.Event) error { return j.Encode(e) }
func (jsonEvents) close()                     {}

// lines writes a line when an operation begins and one when it ends.
type lines struct {
	w       io.Writer
	words   words
	paint   render.Palette
	begun   map[string]bool
	started map[string]time.Time
}

// newLines returns a reporter that writes plain lines to w.
func newLines(w io.Writer, paint render.Palette) *lines {
	return &lines{w: w, paint: paint, begun: map[string]bool{}, started: map[string]time.Time{}}
}

// SetPlan sets the plan from which host names and the wording of actions are taken.
func (l *lines) SetPlan(plan *wire.Plan) { l.words = wordsOf(plan) }

// Reset forgets the operations that were reported so far.
func (l *lines) Reset() {
	clear(l.begun)
	clear(l.started)
}

// close does nothing, because lines are not buffered.
func (l *lines) close() {}

func (l *lines) event(e wire.Event) error {
	o := e.Operation
	switch {
	case o == nil:
		return nil
	case e.Type == wire.EventFinished:
		return l.finished(o, e.At)
	case !l.begun[o.ID] && o.Phase == "running":
		l.begun[o.ID], l.started[o.ID] = true, e.At
		_, err := fmt.Fprintf(l.w, "%s: %s ...\n", l.words.subject(o), l.words.deed(o))
		return err
	}
	return nil
}

func (l *lines) finished(o *wire.Operation, at time.Time) error {
	took := ""
	if t, ok := l.started[o.ID]; ok && at.Sub(t) >= time.Second {
		took = fmt.Sprintf(" (%s)", render.Duration(int(at.Sub(t).Round(time.Second)/time.Second)))
	}
	verdict := l.paint.Good(o.Phase)
	if o.Phase != "done" {
		verdict = l.paint.Bad(o.Phase) // why is said at the end, with all that failed
	}
	forced := ""
	if o.Forced && o.Phase == "done" {
		forced = ", with its power cut because it didn't shut down in time"
	}
	_, err := fmt.Fprintf(l.w, "%s: %s %s%s%s\n", l.words.subject(o), l.words.deed(o), verdict, took, forced)
	return err
}
