package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// Every command accepts the global flags, but its help shows only those that have an effect on it. In these lists, a
// command that ends in a space stands for its subcommands too.
var (
	// offlineCommands contact no host, and no server but those of a join token.
	offlineCommands = []string{
		"completion", "fmt", "help", "login list", "login use", "lsp", "operator move", "operator snapshot inspect",
		"schema", "server init", "server join", "server key", "server key show", "server notify", "show",
		"tls ca browser", "tls ca create", "tls cert create", "tls cert show", "version",
	}
	// serverlessCommands may contact hosts, but no server.
	serverlessCommands = []string{"init", "operator snapshot drill", "server"}
	// hostlessCommands may contact a server, but no host.
	hostlessCommands = []string{
		"approve delete", "approve list", "diff", "events", "export", "history", "login ", "logout", "operator debug",
		"operator config ", "operator raft ", "operator settings ", "operator snapshot restore",
		"operator snapshot save",
		"server authorize", "server key rotate", "server token ", "stacks ", "tls ", "token ", "validate", "web ",
	}
	// stacklessCommands take no notice of -stack.
	stacklessCommands = []string{
		"adopt", "capacity", "doctor", "export", "fence", "host ", "logout", "operator ", "rebalance", "roll",
		"server ", "site ", "takeover", "tls ", "token ", "unfence", "validate", "web ",
	}
	// askingCommands ask questions, although they have neither -auto-approve nor -confirm.
	askingCommands = []string{"init", "login", "watch"}
)

// hideIdleFlags takes the global flags that have no effect out of the help of all commands below parent.
func hideIdleFlags(parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		_, path, _ := strings.Cut(cmd.CommandPath(), " ")
		isIn := func(list []string) bool {
			return slices.ContainsFunc(list, func(entry string) bool {
				return entry == path || strings.HasSuffix(entry, " ") && strings.HasPrefix(path+" ", entry)
			})
		}
		shows := func(name string) bool { f := cmd.Flags().Lookup(name); return f != nil && !f.Hidden }
		hideIf := func(isIdle bool, name string) {
			if isIdle && !shows(name) { // The command may have a flag of its own by that name.
				cli.HideFlags(cmd, name)
			}
		}
		isLocal := isIn(offlineCommands) || isIn(serverlessCommands)
		hideIf(isLocal, "addr")
		hideIf(isLocal, "login")
		hideIf(isLocal || isIn(stacklessCommands), "stack")
		hideIf(isIn(offlineCommands) || isIn(hostlessCommands), "host-timeouts")
		hideIf(!shows("auto-approve") && !shows("confirm") && !isIn(askingCommands), "input")
		hideIdleFlags(cmd)
	}
}

// dailyCommands open the help, in this order. The others follow by group, with their names only.
var dailyCommands = []string{
	"init", "plan", "apply", "status", "ssh", "console", "start", "stop", "reboot", "drain", "snapshot", "web",
}

const helpEnd = `
novaplan COMMAND -help describes a command. novaplan help -all says what each command does, and lists
the flags that all of them take, such as -chdir and -addr.
`

// overview returns the help of novaplan itself, after its introduction.
func overview(root *cobra.Command) string {
	const width = 104
	var b strings.Builder
	fmt.Fprintf(&b, "Usage:\n  novaplan COMMAND [flags]\n\nExamples:\n%s\n\nDaily commands:\n", root.Example)
	for _, name := range dailyCommands {
		if cmd, _, _ := root.Find([]string{name}); cmd != root {
			fmt.Fprintf(&b, "  %-10s%s\n", name, cmd.Short)
		}
	}
	b.WriteString("\nMore commands:\n")
	for _, group := range append(slices.Clone(root.Groups()), &cobra.Group{Title: "Others:"}) {
		var names []string
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID && !cmd.Hidden && !slices.Contains(dailyCommands, cmd.Name()) {
				names = append(names, cmd.Name())
			}
		}
		label := fmt.Sprintf("  %-17s", group.Title)
		lines := render.Fill(strings.Fields(strings.Join(names, ", ")), " ", width-len(label))
		fmt.Fprintf(&b, "%s%s\n", label, strings.Join(lines, "\n"+strings.Repeat(" ", len(label))))
	}
	return b.String() + helpEnd
}

// addHelp adds the help command, makes it fail for unknown topics, and trims the help of all commands.
func addHelp(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	hideIdleFlags(root)
	var all bool
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		if cmd != root || all {
			cmd.LocalFlags().VisitAll(showAsSwitch)
			cmd.InheritedFlags().VisitAll(showAsSwitch)
			return usage(cmd)
		}
		cmd.Print(overview(root))
		return nil
	})
	help, _, err := root.Find([]string{"help"})
	if err != nil || help == root {
		return
	}
	help.Flags().BoolVar(&all, "all", false, "say what each command does, and list the flags that all of them take")
	help.Args = func(_ *cobra.Command, args []string) error {
		if topic, _, err := root.Find(args); len(args) > 0 && (err != nil || topic == root) {
			return unknownCommand(root, args...)
		}
		return nil
	}
}

// showAsSwitch keeps pflag from printing [=true|false] after the name of a flag, by hiding its method IsBoolFlag.
func showAsSwitch(f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		f.Value = struct{ pflag.Value }{f.Value}
	}
}
