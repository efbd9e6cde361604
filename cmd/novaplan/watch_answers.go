package main

import (
	"bufio"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/internal/platform"
)

// answers are the lines that somebody types, read only when they are wanted: a process in the background that reads
// its terminal is stopped.
type answers struct {
	in    *bufio.Reader
	file  *os.File // nil: not a file
	lines chan typedLine

	mu    sync.Mutex
	busy  bool
	asked int // questions so far
}

// typedLine is a line with the number of the question that was the last one when it was typed.
type typedLine struct {
	text     string
	question int
}

func newAnswers(in io.Reader) *answers {
	file, _ := in.(*os.File)
	return &answers{in: bufio.NewReader(in), file: file, lines: make(chan typedLine)}
}

// earlyInput says whether input from a pipe or file counts if it was written before the question.
type earlyInput int

// The ways to treat early input.
const (
	discardPiped earlyInput = iota
	keepPiped
)

// ask begins a question and returns its number. What was typed before it is thrown away. ahead: a script may have
// written its answer before there was a question; on a terminal nobody has.
func (a *answers) ask(input earlyInput) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked++
	switch {
	case a.file != nil && terminalOf(a.file) != nil:
		if !a.busy { // else nothing is buffered: a terminal gives one line at a time
			forgetTyped(a.file, a.in)
		} else {
			forgetTyped(a.file, bufio.NewReader(strings.NewReader("")))
		}
	case input == discardPiped && !a.busy:
		a.forgetWritten()
	}
	return a.asked
}

// mostWritten bounds what is thrown away at a time: some files never end.
const mostWritten = 1 << 20

// forgetWritten throws away what lies in a pipe or a file.
func (a *answers) forgetWritten() {
	_, _ = a.in.Discard(a.in.Buffered())
	if a.file == nil {
		return
	}
	buffer := make([]byte, 4096)
	for total := 0; total < mostWritten && platform.Readable(a.file); {
		n, err := a.file.Read(buffer)
		if err != nil || n == 0 {
			return
		}
		total += n
	}
}

// wanted reads one line, if anybody can type one.
func (a *answers) wanted() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.busy || a.file != nil && terminalOf(a.file) != nil && !platform.InForeground(a.file) {
		return
	}
	a.busy = true
	go func() {
		line, err := a.in.ReadString('\n')
		a.mu.Lock()
		a.busy = false
		question := a.asked
		a.mu.Unlock()
		if err == nil {
			a.lines <- typedLine{strings.TrimSpace(line), question}
		}
	}()
}
