package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
)

// completionKinds selects the kinds of names to complete.
type completionKinds int

const (
	completeInstances completionKinds = 1 << iota
	completeHosts
	completeHostNames
)

// completer completes the arguments and flags of one tree of commands. It only evaluates the folder, and never waits
// for a record, a server or a host.
type completer struct {
	c       *cli.Context
	root    *cobra.Command
	offered []string // by the last completion
}

// attachCompleter gives all commands their completions. It goes by their help: ADDRESS in a command's usage line stands
// for a guest or a module, and HOST there or as a flag's value for the name of a host.
func attachCompleter(c *cli.Context, root *cobra.Command) *completer {
	x := &completer{c: c, root: root}
	x.attach(root)
	return x
}

func (x *completer) attach(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		x.attach(sub)
	}
	_, usage, _ := strings.Cut(cmd.Use, " ")
	switch first, _, _ := strings.Cut(usage, " "); {
	case strings.HasPrefix(first, "ADDRESS"):
		cmd.ValidArgsFunction = x.arguments(usage, completeInstances)
	case strings.HasPrefix(first, "[ADDRESS"):
		cmd.ValidArgsFunction = x.arguments(usage, completeInstances|completeHosts)
	case strings.HasPrefix(strings.TrimPrefix(first, "["), "HOST"):
		cmd.ValidArgsFunction = x.arguments(usage, completeHostNames)
	}
	register := func(f *pflag.Flag) {
		want := completeHostNames
		if f.Name == "target" || f.Name == "exclude" {
			want = completeInstances | completeHosts
		} else if !strings.Contains(f.Usage, "`HOST`") {
			return
		}
		// It fails only for a flag that has a completion already.
		_ = cmd.RegisterFlagCompletionFunc(f.Name,
			func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
				dir := "."
				if strings.HasPrefix(usage, "[DIR") {
					dir = cli.DirArg(args)
				}
				return x.offer(cmd, dir, want, typed, nil), cobra.ShellCompDirectiveNoFileComp
			})
	}
	cmd.Flags().VisitAll(register)
	cmd.PersistentFlags().VisitAll(register)
}

// arguments returns the completion for a command whose first argument, or all of them, name something.
func (x *completer) arguments(usage string, want completionKinds) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 && !strings.Contains(usage, "...") {
			return nil, cobra.ShellCompDirectiveDefault
		}
		found := x.offer(cmd, ".", want, typed, args)
		if len(found) == 0 && strings.HasPrefix(usage, "[ADDRESS]") {
			return nil, cobra.ShellCompDirectiveFilterDirs
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// offer returns the names with the prefix typed, except names that are given already.
func (x *completer) offer(cmd *cobra.Command, dir string, want completionKinds, typed string, given []string) []string {
	names := slices.DeleteFunc(x.load(cmd, dir).of(want), func(name string) bool { return slices.Contains(given, name) })
	x.offered = matching(names, typed)
	// Some shells pass on quotes as they are.
	if words := splitBashLine(typed); len(x.offered) == 0 && len(words.all) == 1 {
		x.offered = matching(names, words.all[0])
	}
	return x.offered
}

// matching returns the names that begin with typed. The shell takes the quotes out of instance.db["a, so such a name is
// offered without them, which commands accept too.
func matching(names []string, typed string) (found []string) {
	for _, name := range names {
		if strings.HasPrefix(name, typed) {
			found = append(found, name)
		} else if bare := strings.ReplaceAll(name, `"`, ""); strings.HasPrefix(bare, typed) &&
			cli.RequoteKey(bare) == name {
			found = append(found, bare)
		}
	}
	return found
}

// load returns the names of a folder, with the variables on the command line. A folder with mistakes may have some.
func (x *completer) load(cmd *cobra.Command, dir string) folderNames {
	if chdir, _ := cmd.Flags().GetString("chdir"); chdir != "" && os.Chdir(chdir) != nil {
		return folderNames{}
	}
	loader := specdir.Loader{
		Catalog: func(context.Context) (*spec.Spec, error) { return specdir.ReadKeptCatalog(dir).Spec, nil },
	}
	loader.Vars, _ = cmd.Flags().GetStringArray("var") // Not every command has these flags.
	loader.VarFiles, _ = cmd.Flags().GetStringArray("var-file")
	if known, ok := specdir.Recall[folderNames](&loader, x.c, dir); ok {
		return known
	}
	folder, diags, err := loader.Evaluate(cmd.Context(), x.c, dir)
	if err != nil || folder == nil || folder.Spec == nil {
		return folderNames{}
	}
	names := namesIn(folder.Spec)
	if !diags.HasErrors() && len(folder.Spec.Instances) >= rememberedInstances {
		specdir.Remember(loader.FingerprintOf(x.c, folder), names)
	}
	return names
}

// rememberedInstances is the size from which a folder takes long enough to keep its names in the cache.
const rememberedInstances = 100

// folderNames are the words of each kind, one in a line. That is read faster than lists.
type folderNames struct{ Instances, Hosts, HostNames string }

func (n folderNames) of(want completionKinds) (names []string) {
	for i, lines := range []string{n.Instances, n.Hosts, n.HostNames} {
		if want&(1<<i) != 0 && lines != "" {
			names = append(names, strings.Split(lines, "\n")...)
		}
	}
	return names
}

func namesIn(s *spec.Spec) folderNames {
	var instances, hosts, hostNames []string
	modules := map[spec.Address]bool{}
	for i := range s.Instances {
		a := s.Instances[i].Address.Local()
		instances = append(instances, string(a), s.Instances[i].Name)
		for module := range a.Modules() {
			if !modules[module] {
				instances, modules[module] = append(instances, string(module)), true
			}
		}
	}
	for i := range s.Hosts {
		hosts, hostNames = append(hosts, string(s.Hosts[i].Address)), append(hostNames, s.Hosts[i].Name)
	}
	lines := func(names []string) string {
		return strings.Join(slices.DeleteFunc(names, func(name string) bool {
			return strings.ContainsFunc(name, unicode.IsControl)
		}), "\n")
	}
	return folderNames{lines(instances), lines(hosts), lines(hostNames)}
}
