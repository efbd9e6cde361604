package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/operator"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

const rootLong = `novaplan plans and builds fleets of virtual machines on libvirt hosts.

You describe hosts, images, networks and instances in a folder of *.np.hcl files, called the spec.
novaplan chooses the hosts, shows what it would do and why, and does it once you agree. It remembers
what it has built in its record, which is kept in the folder or on servers.`

const rootExample = `  novaplan init -from local    # write a first spec for this machine; -from a,b names other hosts
  novaplan apply               # show what that takes, and do it after asking
  novaplan ssh NAME            # log in to a guest`

func newRoot(c *cli.Context) *cobra.Command {
	root, _ := newCommands(c)
	return root
}

// newCommands returns the tree of commands, and the completer for their arguments.
func newCommands(c *cli.Context) (*cobra.Command, *completer) {
	var chdir, timeouts string
	var input bool
	root := &cobra.Command{
		Use:                        "novaplan",
		Short:                      "Plan and build fleets of virtual machines",
		Long:                       rootLong,
		Example:                    rootExample,
		SilenceErrors:              true,
		SuggestionsMinimumDistance: 2,
		SilenceUsage:               true,
		Args:                       cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			return unknownCommand(cmd, args[0])
		},
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			c.NoInput = !input
			completeAdvice(c, cmd, args)
			if err := c.SetHostTimeouts(timeouts); err != nil || chdir == "" {
				return err
			}
			if err := os.Chdir(chdir); err != nil {
				return fmt.Errorf("-chdir %s: %w", chdir, render.WithoutPath(err))
			}
			return nil
		},
	}
	root.SetIn(c.In)
	root.SetOut(c.Out)
	root.SetErr(c.Err)
	root.SetFlagErrorFunc(suggestFlag)
	root.PersistentFlags().StringVar(&chdir, "chdir", "", "run as if started in the folder `DIR`")
	root.PersistentFlags().StringVar(&c.Addr, "addr", "",
		"use the server at `ADDRESS`: https://HOST:PORT, a socket, or several with commas\n(also NOVAPLAN_ADDR)")
	root.PersistentFlags().StringVar(&c.Login, "login", "",
		"use the saved login of this `NAME` and its servers, whatever the folder says (also NOVAPLAN_LOGIN)")
	root.PersistentFlags().StringVar(&c.Stack, "stack", "",
		"act on the stack with this `NAME` (outside a folder also NOVAPLAN_STACK)")
	root.PersistentFlags().StringVar(&timeouts, "host-timeouts", "",
		"wait for hosts up to these `LIMITS`; by default connect=30s,read=1m,measure=3m\n"+
			"(also NOVAPLAN_HOST_TIMEOUTS)")
	root.PersistentFlags().BoolVar(&c.NoColor, "no-color", false, "print without colours (also NO_COLOR, TERM=dumb)")
	root.PersistentFlags().BoolVar(&input, "input", true,
		"ask questions; with -input=false, a command that needs an answer stops instead")
	root.CompletionOptions.DisableDefaultCmd = true // See completion.go.
	addCommands(root, c)
	root.Version = version // This adds -version, as in Terraform.
	root.SetVersionTemplate("novaplan {{.Version}}\n")
	return root, attachCompleter(c, root)
}

// addCommands registers every subcommand, in the groups that the help shows.
func addCommands(root *cobra.Command, c *cli.Context) {
	root.AddGroup(
		&cobra.Group{ID: "spec", Title: "The spec:"},
		&cobra.Group{ID: "fleet", Title: "The fleet:"},
		&cobra.Group{ID: "event", Title: "One-off events:"},
		&cobra.Group{ID: "look", Title: "Looking around:"},
		&cobra.Group{ID: "server", Title: "Servers:"},
	)
	add := func(group string, commands ...*cobra.Command) {
		for _, cmd := range commands {
			cmd.GroupID = group
			root.AddCommand(cmd)
		}
	}
	add("spec", newInit(c), newAdopt(c), newHost(c), newValidate(c), newFmt(c), newGraph(c))
	add("spec", newSchema(c), newEval(c), newLSP(c))
	add("fleet", newPlan(c), newApply(c), newDestroy(c), newTakeover(c), newRollback(c), newApprove(c), newWatch(c),
		newShow(c), newStart(c), newStop(c), newDrain(c), newRebalance(c), newRoll(c), newFence(c), newUnfence(c))
	add("fleet", newExport(c), newSite(c))
	add("event", newReboot(c), newPasswd(c), newMigrate(c), newRebuild(c), newConfirm(c), newRevert(c), newUndelete(c),
		newSnapshot(c), newBackup(c), newRestore(c), newDownload(c), newResolve(c), newTrash(c), newCancel(c))
	add("look", newStatus(c), newExplain(c), newSSH(c), newConsole(c), newDoctor(c), newHistory(c), newDiff(c),
		newEvents(c), newOutput(c), newInventory(c), newCapacity(c), newPool(c), newStacks(c), newWeb(c))
	add("server", newServer(c), operator.NewCommand(c), newTLS(c), newToken(c),
		newLogin(c), newLogout(c))
	root.AddCommand(newVersion(c), newCompletion(c), newMan(root), newOpenAPI(c), newEvaluate(c))
	addHelp(root)
}
