package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// part is one way to call go test, or a target of the Makefile. Parts never overlap, because Chromium drops its
// requests whenever a lab adds an interface to the machine.
type part struct {
	name      string
	first     tier.Tier // the fastest tier that has the part
	target    string    // if it is set, the fields below are not
	takes     func(test) bool
	flags     string
	env       []string
	needsRoot bool
	isRace    bool // it leaves out tests on purpose, which the part unit runs
	tests     []test
}

var allParts = []part{
	{name: "check", first: tier.All, target: "check"},
	// Many tests wait for servers, so more packages run than there are cores.
	{name: "unit", flags: "-p 4", env: []string{"GOGC=400"}, takes: func(t test) bool { return !t.needsLab }},
	// With -short, long tests take some of their cases. Each process would end a second late unless told otherwise.
	{name: "race", first: tier.CI, flags: "-race -short -p 3 -parallel 2", takes: isRaced, isRace: true,
		env: []string{"GOGC=300", "CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0"}},
	// More tests at once are slower on two cores, because a boot costs more the longer it is stretched.
	{name: "lab", flags: "-tags lab -p 2 -parallel 5", needsRoot: true, takes: func(t test) bool { return t.needsLab }},
	{name: "fuzz", first: tier.All, target: "fuzz"},
	{name: "platforms", first: tier.All, target: "test-platforms"},
}

// isRaced leaves out the tests of clients, whose servers are built without the race detector.
func isRaced(t test) bool {
	return !t.avoidRace && t.folder.isConcurrent && !strings.Contains(t.Package, "/internal/test/clients")
}

// selectParts returns the parts that have something to do, with their tests.
func selectParts(tests []test, o options) (parts []part, err error) {
	var names []string
	for _, p := range allParts {
		if p.first > o.to {
			continue
		}
		names = append(names, p.name)
		if len(o.parts) > 0 && !slices.Contains(o.parts, p.name) {
			continue
		}
		for _, t := range tests {
			first := max(p.first, tier.Test)
			if p.isRace {
				first = max(first, t.raceTier)
			}
			isInRange := func(own tier.Tier) bool { return o.from <= max(own, first) && max(own, first) <= o.to }
			if p.target == "" && p.takes(t) && slices.ContainsFunc(t.tiers, isInRange) && o.tests.MatchString(t.Test) {
				p.tests = append(p.tests, t)
			}
		}
		if len(p.tests) > 0 || p.target != "" && !o.hasPattern() {
			parts = append(parts, p)
		}
	}
	for _, name := range o.parts {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("the tier %q has no part %q; it has %s", o.to, name, strings.Join(names, ", "))
		}
	}
	if len(parts) == 0 {
		return nil, errors.New("no test of this tier matches; `make test-all LIST=1` lists the tests with their tiers")
	}
	return parts, nil
}

func printParts(out io.Writer, parts []part) {
	for _, p := range parts {
		if p.target != "" {
			fmt.Fprintf(out, "%s\t[%s]\tmake %s\n", p.name, p.first, p.target)
		}
		for _, t := range p.tests {
			if p.isRace && t.raceTier != tier.Quick {
				t.tiers = []tier.Tier{t.raceTier}
			}
			fmt.Fprintf(out, "%s\t%s\t%s\t%s", p.name, t.tiers, t.Package, t.Test)
			if t.uses != "" {
				fmt.Fprint(out, "\tuses ", t.uses)
			}
			fmt.Fprintln(out)
		}
	}
}
