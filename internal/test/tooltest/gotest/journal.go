package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// entry is a test in a part.
type entry struct {
	part string
	name
}

// journal keeps a tier's outcomes in a file, one line for each, so that a run can be resumed however it has ended.
type journal struct {
	file     *os.File
	revision string
	passed   map[entry]string // with the revision; of earlier runs only if this one resumes them
	err      error
}

// openJournal starts a new journal for a run of a whole tier. A resumed or partial run adds to the old one.
func openJournal(o options) (*journal, error) {
	path := filepath.Join("bin", "test", o.to.String()+".journal")
	revision, _ := exec.Command("git", "describe", "--always", "--dirty").Output() // An archive has none.
	j := &journal{revision: cmp.Or(strings.TrimSpace(string(revision)), "unknown"), passed: map[entry]string{}}
	mode := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if o.resume {
		j.err = j.read(path)
	} else if len(o.parts) == 0 && !o.hasPattern() {
		mode |= os.O_TRUNC
	}
	err := cmp.Or(j.err, os.MkdirAll(filepath.Dir(path), 0o755))
	if err == nil {
		j.file, err = os.OpenFile(path, mode, 0o644)
	}
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; if a run with sudo has made it, use sudo make clean", err)
	}
	return j, err
}

func (j *journal) read(path string) error {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		if f := strings.Split(line, "\t"); len(f) == 5 {
			j.set(entry{f[0], name{f[1], f[2]}}, f[3], f[4] == "true\n")
		}
	}
	return err
}

func (j *journal) add(e entry, hasPassed bool) {
	j.set(e, j.revision, hasPassed)
	_, err := fmt.Fprintf(j.file, "%s\t%s\t%s\t%s\t%t\n", e.part, e.Package, e.Test, j.revision, hasPassed)
	j.err = cmp.Or(j.err, err)
}

func (j *journal) set(e entry, revision string, hasPassed bool) {
	switch {
	case hasPassed:
		j.passed[e] = revision
	case e.Test == "": // A package has failed outside its tests, which only running them again can show.
		maps.DeleteFunc(j.passed, func(p entry, _ string) bool { return p.part == e.part && p.Package == e.Package })
	default:
		delete(j.passed, e)
	}
}

// passedCases returns the subtests that needn't run again when their top-level test does.
func (j *journal) passedCases(part string) (cases []name) {
	for e := range j.passed {
		if _, isDone := j.passed[entry{part, e.top()}]; e.part == part && !isDone {
			cases = append(cases, e.name)
		}
	}
	return cases
}

func (j *journal) close() error { return errors.Join(j.err, j.file.Close()) }
