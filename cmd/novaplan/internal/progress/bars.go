package progress

import (
	"bytes"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vbauerster/cupwriter"
	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/escape"
)

// bars extends Lines with a progress bar for each download, upload and migration.
type bars struct {
	*Lines
	terminal *terminal
	progress *mpb.Progress
	open     map[string]*bar // by operation ID
}

type bar struct {
	*mpb.Bar
	step    string
	figures *atomic.Value // the string shown after the bar
}

func newBars(l *Lines, f *os.File) *bars {
	t := &terminal{File: f}
	b := &bars{Lines: l, terminal: t, open: map[string]*bar{}}
	screen := cupwriter.New(t, false)
	screen.SetTermFd(int(f.Fd()))
	b.progress = mpb.New(mpb.WithConsoleWriter(screen), mpb.WithWidth(30), mpb.WithRefreshRate(150*time.Millisecond))
	l.w = escape.NewWriter(b)
	return b
}

// Write puts a line above the bars.
func (b *bars) Write(line []byte) (int, error) {
	b.terminal.expect(line)
	if n, err := b.progress.Write(line); err == nil {
		return n, nil
	}
	b.terminal.flush() // The terminal cannot show bars.
	return len(line), nil
}

// Report updates the operation's bar and writes its line, if it has one.
func (b *bars) Report(e wire.Event) error {
	if e.Operation != nil {
		if b.updateBar(&e); b.open[e.Operation.ID] != nil {
			e.Done, e.Remaining = 0, 0 // The bar has the figures, so they need no line.
		}
	}
	return b.Lines.Report(e)
}

func (b *bars) updateBar(e *wire.Event) {
	id := e.Operation.ID
	one := b.open[id]
	ended := e.Type == wire.EventFinished || e.Remaining == 0
	if one != nil && (ended || one.step != e.Step) {
		one.Abort(true)
		delete(b.open, id)
		one = nil
	}
	if ended {
		return
	}
	if one == nil {
		figures := new(atomic.Value)
		label := escape.Line(render.LocalText(b.tenant, b.labels.Subject(e.Operation)) + ": " + e.Step + " ")
		made, err := b.progress.Add(0, mpb.BarStyle().Lbound("[").Rbound("]").Filler("=").Tip(">").Padding("-").Build(),
			mpb.PrependDecorators(decor.Name(label, decor.WCSyncSpaceR), decor.Percentage(decor.WCSyncSpace)),
			mpb.AppendDecorators(decor.Any(func(decor.Statistics) string {
				text, _ := figures.Load().(string)
				return text
			})))
		if err != nil {
			return // The lines still report the operation.
		}
		one = &bar{made, e.Step, figures}
		b.open[id] = one
	}
	one.figures.Store(" " + render.Transfer(e.Transfer()))
	// A migration resends memory that its guest writes to, so it can exceed the original total.
	one.SetTotal(e.Done+e.Remaining, false)
	one.SetCurrent(e.Done)
}

// Close removes the bars and writes the remaining lines.
func (b *bars) Close() {
	for _, bar := range b.open {
		bar.Abort(true)
	}
	b.progress.Wait()
	b.terminal.flush()
}

// terminal tracks which lines have reached the screen. Lines are only written when the bars are redrawn, so the last
// ones may need a flush.
type terminal struct {
	*os.File
	mu       sync.Mutex
	expected [][]byte
}

func (t *terminal) expect(line []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expected = append(t.expected, bytes.Clone(line))
}

// Write passes the output of the bars through, and ticks off the lines in it.
func (t *terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.expected) > 0 && bytes.Contains(p, bytes.TrimRight(t.expected[0], "\n")) {
		t.expected = t.expected[1:]
	}
	return t.File.Write(p)
}

// flush writes the lines that have not reached the screen.
func (t *terminal) flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, line := range t.expected {
		_, _ = t.File.Write(line) // A failure of the terminal cannot be reported anywhere.
	}
	t.expected = nil
}
