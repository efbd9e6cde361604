// Rejudge judges the histories that failing seeds of the simulation have left. It exits with 1 if it finds anything.
package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/novaplan/novaplan/internal/test/simulation/judge"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "name the history that a failing seed has printed: make judge HISTORY=FILE")
		os.Exit(2)
	}
	code := 0
	for _, name := range os.Args[1:] {
		if err := judgeFile(name); err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
			code = 1
		}
	}
	os.Exit(code)
}

func judgeFile(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return errors.Unwrap(err)
	}
	defer file.Close()
	history, err := judge.Read(file)
	if err != nil {
		return err
	}
	if len(history) == 0 {
		return errors.New("it has no events")
	}
	verdict := judge.Run(history)
	fmt.Printf("%s: %s\n", name, verdict.Counts)
	for _, f := range verdict.Findings {
		fmt.Printf("%s:%d: at %s, %s: %s\n", name, f.Event, f.At.Round(time.Millisecond), f.Rule, f.Text)
	}
	if len(verdict.Findings) > 0 {
		return errors.New("it breaks the rules")
	}
	return nil
}
