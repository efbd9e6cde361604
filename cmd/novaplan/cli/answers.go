package cli

import (
	"bufio"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/internal/platform"
)

// Answers are the lines that somebody types, read only when they are wanted: a process in the background that reads
// its terminal is stopped.
type Answers struct {
	in    *bufio.Reader
	file  *os.File // nil: not a file
	Lines chan Answer

	mu      sync.Mutex
	reading bool
	asked   int // questions so far
}

// Answer is a line with the number of the question that was the last one when it was typed.
type Answer struct {
	Text     string
	Question int
}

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

// NextQuestion begins a question and returns its number. What was typed before it is thrown away. ahead: a script may
// have written its answer before there was a question; on a terminal nobody has.
func (a *Answers) NextQuestion(input EarlyInput) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked++
	switch {
	case a.file != nil && terminalOf(a.file) != nil:
		if !a.reading { // else nothing is buffered: a terminal gives one line at a time
			discardTypeahead(a.file, a.in)
		} else {
			discardTypeahead(a.file, bufio.NewReader(strings.NewReader("")))
		}
	case input == DiscardPiped && !a.reading:
		a.discardPending()
	}
	return a.asked
}

// maxDiscard bounds what is thrown away at a time: some files never end.
const maxDiscard = 1 << 20

// discardPending throws away what lies in a pipe or a file.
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

// Listen reads one line, if anybody can type one.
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
