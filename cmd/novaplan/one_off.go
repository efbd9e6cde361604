package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// oneOff makes a command that asks for what happens to instances once: no spec says it, and the history keeps it. fill
// completes each ask.
func (c *cli) oneOff(use, short string, fill func(*wire.Ask)) *cobra.Command {
	var flags applyFlags
	name, _, _ := strings.Cut(use, " ")
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage(cmd, name+" wants an address, such as instance.web[0]; -chdir says which folder")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.asks = nil
			for _, arg := range args {
				address, err := instanceAddress(cmd, strings.TrimSuffix(arg, "[*]"))
				if err != nil {
					return err
				}
				ask := wire.Ask{Action: name, Instance: address}
				fill(&ask)
				flags.asks = append(flags.asks, ask)
			}
			return c.revisit(cmd, ".", wire.From{}, &flags, name)
		},
	}
	addLoaderFlags(cmd, &flags.loader)
	addRevisit(cmd, &flags)
	cmd.Flags().BoolVar(&flags.applied, "as-applied", false,
		"go by the spec that was applied last, whatever the files here say")
	return cmd
}

// ofAsk reports whether something is asked of an instance, or of its whole block.
func ofAsk(address string, ask wire.Ask) bool {
	return ask.Instance == address || ask.Instance == string(spec.Address(address).Block())
}

// meant reports whether a plan touches no more than the instances that were named one by one: then naming them was
// the word for it, unless what is on their disks goes, or some of it can't be done.
func (f *applyFlags) meant(plan *wire.Plan) bool {
	if plan.Blocked() && !f.partial {
		return false
	}
	touched := map[string]bool{}
	for i := range plan.Changes {
		if a := plan.Changes[i].Address; strings.HasPrefix(a, "instance") &&
			(plan.Changes[i].Action != "continue" || plan.Changes[i].Interrupts) {
			touched[a] = true
		}
	}
	for _, ask := range f.asks {
		if ask.Action != "rebuild" && ask.Action != "revert" {
			delete(touched, ask.Instance)
		}
	}
	return len(f.asks) > 0 && len(touched) == 0
}

// about keeps what a one-off event was asked of; all when there is none.
func (f *applyFlags) about(instances []wire.Instance) []wire.Instance {
	if len(f.asks) == 0 {
		return instances
	}
	return slices.DeleteFunc(slices.Clone(instances), func(in wire.Instance) bool {
		return !slices.ContainsFunc(f.asks, func(ask wire.Ask) bool { return ofAsk(in.Address, ask) })
	})
}
