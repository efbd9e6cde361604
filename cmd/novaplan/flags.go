package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/names"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
)

// addLoaderFlags adds the flags of every command that evaluates a spec.
func addLoaderFlags(cmd *cobra.Command, f *specdir.Loader) {
	cmd.Flags().StringArrayVar(&f.Vars, "var", nil,
		"set a variable of the spec, as `NAME=VALUE`; repeatable (also NOVAPLAN_VAR_name)")
	cmd.Flags().StringArrayVar(&f.VarFiles, "var-file", nil,
		"read the values of variables from `FILE`; repeatable, and later files win")
	cmd.Flags().IntVar(&f.Limits.MemoryMiB, "max-memory", specdir.DefaultLimits.MemoryMiB,
		"let evaluating the spec use at most this many `MIB` of memory")
	cmd.Flags().IntVar(&f.Limits.CPUSeconds, "max-cpu", specdir.DefaultLimits.CPUSeconds,
		"let evaluating the spec use at most this many `SECONDS` of processor time")
	for _, name := range limitFlags { // They are rarely needed, and the error about a limit names them.
		cmd.Flags().Lookup(name).Hidden = true
	}
}

// limitFlags are the flags that set specdir.Limits.
var limitFlags = []string{"max-memory", "max-cpu"}

// addSourceFlags adds the flags of commands that evaluate a spec and contact its hosts.
func addSourceFlags(cmd *cobra.Command, f *planning.Source) {
	addLoaderFlags(cmd, &f.Loader)
	cmd.Flags().BoolVar(&f.Simulate, "simulate", false,
		"use simulated hosts with their own record, and touch nothing real")
}

const allowPartialUsage = "move the guests that can leave a draining host, even if others can't"

// addPlanFlags adds the flags that plan, apply and destroy have in common.
func addPlanFlags(cmd *cobra.Command, f *planning.Options) {
	addSourceFlags(cmd, &f.Source)
	addOutputFlags(cmd, f)
	cmd.Flags().StringArrayVar(&f.Target, "target", nil,
		"change only this `ADDRESS` or guest, and what it depends on; repeatable")
	cmd.Flags().StringArrayVar(&f.Exclude, "exclude", nil,
		"leave out this `ADDRESS` or guest, and what depends on it; repeatable")
	cmd.Flags().BoolVar(&f.AllowPartial, "allow-partial", false, allowPartialUsage)
	if cmd.Name() != "destroy" {
		addMakeRoomFlag(cmd, &f.MakeRoom)
		addNoCompareFlag(cmd, &f.NoCompare)
		addFreshFlag(cmd, f)
	} else {
		cli.HideFlags(cmd, "allow-partial")
	}
}

func addFreshFlag(cmd *cobra.Command, f *planning.Options) {
	cmd.Flags().StringArrayVar(&f.Fresh, "fresh", nil,
		"give `ADDRESS` empty disks instead of its old ones from the trash; repeatable, or \"all\"")
}

func addMakeRoomFlag(cmd *cobra.Command, makeRoom *bool) {
	cmd.Flags().BoolVar(makeRoom, "make-room", false,
		"live-migrate other guests if that makes room for those that don't fit")
}

func addNoCompareFlag(cmd *cobra.Command, noCompare *bool) {
	cmd.Flags().BoolVar(noCompare, "no-compare", false,
		"move guests onto their replicas without comparing those with the disks first")
}

// addOutputFlags adds the flags that choose how a plan is shown.
func addOutputFlags(cmd *cobra.Command, f *planning.Options) {
	cmd.Flags().BoolVar(&f.Concise, "concise", false, "leave details and reasons out of the plan")
	cmd.Flags().StringVarP(&f.Format, "output", "o", "text",
		"print the plan in this `FORMAT`: text, or wide for one row per change")
	cmd.Flags().BoolVar(&f.JSON, "json", false, "print JSON, as described in docs/reference/plan-schema.md")
}

// addWideFlag adds -o to a command whose table has spare columns.
func addWideFlag(cmd *cobra.Command) {
	cmd.Flags().StringP("output", "o", "table", "print in this `FORMAT`: table, or wide for all columns on a terminal too")
}

// layoutOf returns the layout that -o asks for.
func layoutOf(c *cli.Context, cmd *cobra.Command) (render.Options, error) {
	f, o := cmd.Flags().Lookup("output"), c.Layout()
	if format := f.Value.String(); format != "wide" && format != f.DefValue {
		return o, cli.UsageError(cmd, fmt.Sprintf("-o %s: want %s or wide; -json prints JSON", format, f.DefValue))
	}
	o.Wide = f.Value.String() == "wide"
	return o, nil
}

// checkPlanFlags validates the flags and normalizes their addresses, before anything is loaded.
func checkPlanFlags(cmd *cobra.Command, f *planning.Options) error {
	if cmd.Name() == "plan" && f.Format != "text" && f.Format != "wide" && f.Format != planning.Markdown {
		return cli.UsageError(cmd, fmt.Sprintf("-o %s: want text, wide or markdown", f.Format))
	}
	if cmd.Name() != "plan" && f.Format != "text" && f.Format != "wide" {
		return cli.UsageError(cmd, fmt.Sprintf("-o %s: want text or wide", f.Format))
	}
	for _, list := range [][]string{f.Target, f.Exclude, f.Fresh} {
		for i, a := range list {
			if !names.IsAddress(a) { // The plan looks the name up.
				continue
			}
			address, err := names.ParseAddress(a)
			if err != nil {
				return cli.UsageError(cmd, err.Error())
			}
			list[i] = string(address)
		}
	}
	return nil
}

// defaultParallelism is the default of -parallelism.
const defaultParallelism = 10

func addParallelismFlag(cmd *cobra.Command, n *int) {
	cmd.Flags().IntVar(n, "parallelism", defaultParallelism,
		"run at most `N` operations at once; the limits in the spec also apply")
}

// addSimulationFlag adds -simulate to a command that uses the record but no spec.
func addSimulationFlag(flags *pflag.FlagSet, simulate *bool) {
	flags.BoolVar(simulate, "simulate", false, "use the simulated fleet that apply -simulate has made in this folder")
}

// addApprovalFlags adds the flags of every command that carries out a plan.
func addApprovalFlags(cmd *cobra.Command, f *apply.Options) {
	cmd.Flags().BoolVar(&f.AutoApprove, "auto-approve", false, "go ahead without asking for confirmation")
	addParallelismFlag(cmd, &f.Parallelism)
	cmd.Flags().StringVar(&f.Message, "message", "", "record this `TEXT` in the history as the reason")
}

// addRecordedFlags adds the flags of apply that need no spec.
func addRecordedFlags(cmd *cobra.Command, f *apply.Options) {
	addSimulationFlag(cmd.Flags(), &f.Simulate)
	cmd.Flags().BoolVar(&f.AllowPartial, "allow-partial", false, allowPartialUsage)
	if cmd.Name() == "rollback" || cmd.Name() == "approve" {
		addFreshFlag(cmd, &f.Options)
	} else {
		cli.HideFlags(cmd, "allow-partial") // A one-off event drains no host.
	}
	addOutputFlags(cmd, &f.Options)
	addApprovalFlags(cmd, f)
}
