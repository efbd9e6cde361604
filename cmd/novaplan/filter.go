package main

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/server/api/inventory"
	"github.com/novaplan/novaplan/spec"
)

const filterHelp = `

To select guests, give names, patterns such as 'web-*', or addresses of instances, blocks, modules or
hosts. Flags such as -zone and -state take patterns too. Separate several with commas, and put ! before
a pattern to exclude what it matches. A guest must match all the flags that you give.`

// guestFilter is the selection of guests on the command line of status and inventory.
type guestFilter struct {
	inventory.Filter
	hostFlag string
}

// addFlags adds the flags, with hostFlag as the name of the one for hosts.
func (f *guestFilter) addFlags(cmd *cobra.Command, hostFlag string) {
	f.hostFlag = hostFlag
	list := func(to *[]string, name, usage string) {
		cmd.Flags().StringArrayVar(to, name, nil, "select only guests "+usage)
	}
	list(&f.Guests, "name", "whose name matches `PATTERN`")
	list(&f.Modules, "module", "in the module `NAME`")
	list(&f.Hosts, hostFlag, "on this `HOST`")
	list(&f.Zones, "zone", "in the zone `NAME`")
	list(&f.States, "state", "in this `STATE`, such as stopped or '!running'")
	list(&f.Flavors, "flavor", "of the flavor `NAME`")
	list(&f.Images, "image", "of the image `NAME`")
	list(&f.Networks, "network", "on the network `NAME`")
	list(&f.Labels, "label", "with `KEY=VALUE`, or KEY, in their metadata; repeatable")
}

// takeArgs completes the filter with the arguments, and returns the folder, which may be the last of them.
func (f *guestFilter) takeArgs(c *cli.Context, cmd *cobra.Command, args []string) (dir string, _ error) {
	dir = "."
	if n := len(args) - 1; n >= 0 && isPath(c, args[n]) {
		dir, args = args[n], args[:n]
	}
	for _, list := range []*[]string{
		&f.Guests, &f.Modules, &f.Hosts, &f.Zones, &f.States, &f.Flavors, &f.Images, &f.Networks,
	} {
		var patterns []string
		for _, text := range *list {
			if strings.Contains(text, `["`) { // The key may have a comma.
				patterns = append(patterns, text)
			} else {
				patterns = append(patterns, strings.Split(text, ",")...)
			}
		}
		*list = patterns
	}
	f.Guests = append(f.Guests, args...)
	for _, list := range [][]string{f.Guests, f.Modules, f.Hosts} {
		for i, pattern := range list {
			plain := strings.TrimPrefix(pattern, "!")
			if names.IsAddress(plain) || slices.Contains(f.Modules, pattern) {
				list[i] = pattern[:len(pattern)-len(plain)] + cli.RequoteKey(strings.TrimSuffix(plain, "[*]"))
			}
		}
	}
	if at := slices.IndexFunc(args, filepath.IsAbs); at >= 0 {
		return "", cli.UsageError(cmd, fmt.Sprintf("%s takes at most one folder, as its last argument; %q is left over",
			cmd.Name(), args[at]))
	}
	noteStackOf(c, asksFor("", f.Guests))
	return dir, nil
}

// about returns the words to which a server may narrow its status, or nil if the filter needs all guests or hosts.
func (f *guestFilter) about() []string {
	if len(slices.Concat(f.Modules, f.Hosts, f.Zones)) > 0 ||
		slices.ContainsFunc(f.Guests, func(word string) bool { return strings.HasPrefix(word, "!") }) {
		return nil
	}
	return f.Guests
}

// isPath reports whether an argument names a folder or a file of a spec, and not a guest.
func isPath(c *cli.Context, arg string) bool {
	info, err := os.Stat(arg)
	if err == nil && (info.IsDir() || specdir.IsSpecFile(arg)) || strings.HasPrefix(arg, ".") || filepath.IsAbs(arg) {
		return true
	}
	name := arg
	if connect.Server(c) != nil { // shop/web-1 is a guest of a stack, which only servers have.
		name = string(spec.Address(arg).Local())
	}
	return name == "" || strings.ContainsAny(name, `/\`) && !names.IsAddress(arg)
}

// openPattern matches the patterns that may rightly select nothing, unlike web[7], which is meant as one guest.
var openPattern = lazy.Regexp(`[*?]|\[\^?(.-.)+\]`)

func isOpenPattern(word string) bool {
	return openPattern().MatchString(strings.TrimSuffix(word, "[*]"))
}

// resolve finds the guests that the words stand for, as every command does. It refuses a name of a guest, module, host
// or zone that the status doesn't have, because a typo would select nothing and seem to have worked. It returns the
// patterns that match no guest. files may be nil.
func (f *guestFilter) resolve(s *wire.Status, files names.Source) (unmatched []string, _ error) {
	r := &names.Resolver{Record: names.OfStatus(s, "").Source(), Files: files}
	f.Resolved = map[string]string{}
	for _, text := range f.Guests {
		word, negated := strings.CutPrefix(text, "!")
		if err := f.resolveWord(r, s, word); err != nil {
			return nil, err
		}
		one := inventory.Filter{Guests: []string{word}, Resolved: f.Resolved}
		host, _ := names.FindHost(s.Hosts, word)
		switch {
		case negated || host != nil && host.Address == word || len(one.Select(s)) > 0:
		case isOpenPattern(word):
			unmatched = append(unmatched, word)
		default:
			e := r.Unknown(word)
			if host != nil {
				e.Detail = []string{fmt.Sprintf("It is a host. To select its guests, write -%s %s.", f.hostFlag, word)}
			} else if !names.IsAddress(word) {
				e.Message += ", and there is no such folder"
			}
			return nil, e
		}
	}
	for _, name := range f.Modules { // A module may well be scaled to no guests.
		if one := (inventory.Filter{Modules: []string{name}}); !strings.HasPrefix(name, "!") && len(one.Select(s)) == 0 {
			unmatched = append(unmatched, "-module "+name)
		}
	}
	return unmatched, f.checkPlaces(s)
}

// resolveWord notes the guest that a word stands for, unless it is an address, only a pattern, or unknown.
func (f *guestFilter) resolveWord(r *names.Resolver, s *wire.Status, word string) error {
	if names.IsAddress(word) || strings.ContainsAny(word, "*?") {
		return nil
	}
	a, err := r.Address(word)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeNotFound {
		return nil
	} else if err != nil {
		return err
	}
	f.Resolved[word] = string(a)
	for i := range s.Instances { // As a pattern, web[0] matches the name web0.
		in := &s.Instances[i]
		if matches, _ := path.Match(word, in.Name); matches && in.Name != word && in.Address != string(a) {
			return fmt.Errorf("%s is short for %s, and a pattern that matches %s; name one by its address",
				word, a, in.Address)
		}
	}
	return nil
}

// checkPlaces refuses the names of hosts and zones that the status doesn't have.
func (f *guestFilter) checkPlaces(s *wire.Status) error {
	isPlain := func(pattern string) bool {
		return !strings.ContainsAny(pattern, "!*?[") || names.IsAddress(pattern)
	}
	for _, name := range f.Hosts {
		if _, err := names.FindHost(s.Hosts, name); err != nil && isPlain(name) {
			return err
		}
	}
	for _, name := range f.Zones {
		if isPlain(name) && !slices.ContainsFunc(s.Hosts, func(h wire.Host) bool { return h.Zone == name }) {
			return fmt.Errorf("no host is in a zone %q; `novaplan status` lists the hosts with their zones", name)
		}
	}
	return nil
}

// describeUnmatched says that patterns select nothing.
func describeUnmatched(patterns []string) string {
	return fmt.Sprintf("no guest matches %s; `novaplan status` lists the guests with their names",
		strings.Join(patterns, " or "))
}
