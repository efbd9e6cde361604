package cli

import (
	"bufio"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/internal/platform"
)

// Answers reads answers for an event loop, and delivers them on Lines. It reads only on demand, because a background
// process that reads its terminal is stopped.
type Answers struct {
	in    *bufio.Reader
	file  *os.File // nil if the input is not a file
	Lines chan Answer

	mu      sync.Mutex
	reading bool
	asked   int // questions so far
}

// Answer is an input line, with the number of the question that was current when it was read.
type Answer struct {
	Text     string
	Question int
}

// NewAnswers returns a reader of answers from in.
func NewAnswers(in io.Reader) *Answers {
	file, _ := in.(*os.File)
	return &Answers{in: bufio.NewReader(in), file: file, Lines: make(chan Answer)}
}

// EarlyInput says whether input from a pipe or file counts if it was written before the question.
type EarlyInput int

// The ways to treat early input.
const (
	DiscardPiped EarlyInput = iota
	KeepPiped
)

// NextQuestion starts a question and returns its number. Earlier input from a terminal is always discarded; input
// decides about pipes and files.
func (a *Answers) NextQuestion(input EarlyInput) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked++
	switch {
	case a.file != nil && terminalOf(a.file) != nil:
		if !a.reading { // During a read nothing is buffered, since a terminal delivers single lines.
			discardTypeahead(a.file, a.in)
		} else {
			discardTypeahead(a.file, bufio.NewReader(strings.NewReader("")))
		}
	case input == DiscardPiped && !a.reading:
		a.discardPending()
	}
	return a.asked
}

// maxDiscard limits the bytes discarded at once, because some files never end.
const maxDiscard = 1 << 20

// discardPending discards the input that is waiting in a pipe or file.
func (a *Answers) discardPending() {
	_, _ = a.in.Discard(a.in.Buffered())
	if a.file == nil {
		return
	}
	buffer := make([]byte, 4096)
	for total := 0; total < maxDiscard && platform.Readable(a.file); {
		n, err := a.file.Read(buffer)
		if err != nil || n == 0 {
			return
		}
		total += n
	}
}

// Listen starts reading one line, unless a read is in progress or the process is in the background.
func (a *Answers) Listen() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.reading || a.file != nil && terminalOf(a.file) != nil && !platform.InForeground(a.file) {
		return
	}
	a.reading = true
	go func() {
		line, err := a.in.ReadString('\n')
		a.mu.Lock()
		a.reading = false
		question := a.asked
		a.mu.Unlock()
		if err == nil {
			a.Lines <- Answer{strings.TrimSpace(line), question}
		}
	}()
}
