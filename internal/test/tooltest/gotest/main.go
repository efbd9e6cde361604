// Gotest runs the tests up to a tier, for the Makefile: gotest [FLAGS] test|ci|all
//
// It reads each test's tier from the source: the one that the test names (see package tier), or CI if the test uses
// something slow (see useGraph) or is in a folder of leftToCI. It runs the tests in parts, one after the other. It goes
// on after a failure and ends with a summary of what failed or was left out, and of the costliest packages. A test that
// should have run and didn't counts as failed. Begin with runner.run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"strings"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// options select the tests of a run.
type options struct {
	from, to tier.Tier
	parts    []string       // empty for all
	tests    *regexp.Regexp // matches top-level tests
	cases    string         // the rest of the pattern of -run
	resume   bool
	list     bool
	isRoot   bool
}

func main() {
	o, err := parseOptions(os.Args[1:])
	if err == nil {
		// The terminal interrupts go test too. This process stays to sum up, unless it is interrupted again.
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		context.AfterFunc(ctx, stop)
		err = run(ctx, os.Stdout, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
		os.Exit(1)
	}
}

func parseOptions(args []string) (options, error) {
	o := options{isRoot: os.Geteuid() == 0}
	flags := flag.NewFlagSet("gotest [FLAGS] test|ci|all", flag.ExitOnError)
	from := flags.String("from", "", "leave out the tests that a faster `tier` runs in full")
	parts := flags.String("part", "", "run only these parts")
	pattern := flags.String("run", "", "run only the tests that match, as `TESTS` or TESTS/CASES")
	flags.BoolVar(&o.resume, "resume", false, "leave out what has passed in earlier runs")
	flags.BoolVar(&o.list, "list", false, "print the tests with their tiers, and run nothing")
	_ = flags.Parse(args) // It exits on an error.
	if flags.NArg() != 1 {
		return o, errors.New("name one tier: test, ci or all")
	}
	o.parts = strings.Fields(strings.ReplaceAll(*parts, ",", " "))
	*pattern, o.cases, _ = strings.Cut(*pattern, "/")
	var errs [3]error
	o.from, errs[0] = tier.Parse(*from)
	o.to, errs[1] = tier.Parse(flags.Arg(0))
	o.tests, errs[2] = regexp.Compile(*pattern)
	return o, errors.Join(errs[:]...)
}

func (o options) hasPattern() bool { return o.tests.String() != "" || o.cases != "" }

// run runs the tests of the module in the current directory.
func run(ctx context.Context, out io.Writer, o options) error {
	tests, err := readInventory(".")
	if err != nil {
		return err
	}
	parts, err := selectParts(tests, o)
	if err != nil {
		return err
	}
	if o.list {
		printParts(out, parts)
		return nil
	}
	j, err := openJournal(o)
	if err != nil {
		return err
	}
	r := runner{options: o, out: out, journal: j}
	var results []*result
	for _, p := range parts {
		results = append(results, r.run(ctx, p))
	}
	return errors.Join(sumUp(out, o, results), j.close())
}
