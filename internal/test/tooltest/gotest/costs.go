package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// building stands in costs for what the go command uses besides the tests.
const building = "compiling and linking"

// maxCosts is the number of lines that the summary has for the costs of a part.
const maxCosts = 10

// costs holds processor times, by package. A package's time includes the processes that its tests have waited for, and
// so lacks the daemons and guests of a lab.
type costs map[string]time.Duration

// timesFile returns the file into which the shell's times writes for a package.
func timesFile(dir, pkg string) string { return filepath.Join(dir, url.PathEscape(pkg)) }

// add adds the times of one go test, which has used total with all its processes.
func (c costs) add(dir string, tests []name, total time.Duration) {
	for pkg := range byPackage(tests) {
		times, _ := os.ReadFile(timesFile(dir, pkg)) // A package that doesn't build has none.
		for word := range strings.FieldsSeq(string(times)) {
			used, _ := time.ParseDuration(strings.Replace(word, ",", ".", 1)) // POSIX prescribes the form 1m2.50s.
			c[pkg] += used
			total -= used
		}
	}
	c[building] += total
}

// printCosts prints each part's processor time, and the packages that have used most of it.
func printCosts(out io.Writer, results []*result) {
	for _, res := range results {
		if len(res.costs) == 0 {
			continue
		}
		var total time.Duration
		for _, used := range res.costs {
			total += used
		}
		fmt.Fprintf(out, "\n=== processor time of %s: %.0f s\n", res.part.name, total.Seconds())
		costliest := slices.SortedFunc(maps.Keys(res.costs), func(a, b string) int {
			return cmp.Or(cmp.Compare(res.costs[b], res.costs[a]), cmp.Compare(a, b))
		})
		for _, pkg := range costliest[:min(maxCosts, len(costliest))] {
			fmt.Fprintf(out, "%6.0f s  %s\n", res.costs[pkg].Seconds(), pkg)
		}
	}
}
