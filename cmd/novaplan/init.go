package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/onboard"
)

const initLong = `Init writes a first spec into a folder that has none. It never overwrites a file.

With -from it connects to your hosts and describes what it finds: hosts, pools, networks, cloud images
and guests. The first apply then adopts the guests without restarting them. If there are none, init
writes an example instance with your SSH key; it makes a key if you have none, and offers to start
libvirt's network. A host's name stands for qemu+ssh://NAME/system, and "local" for this machine. With
-simulate it writes simulated hosts, and with neither flag it asks.

With -appliance it also writes the blocks of a machine from VMware, VirtualBox or oVirt, as novaplan
adopt FILE does.

At the end it runs the checks of novaplan doctor, which create small test files and domains and remove
them again.`

func newInit(c *cli.Context) *cobra.Command {
	var o onboard.Init
	cmd := &cobra.Command{
		Use:   "init [DIR]",
		Short: "Write a first spec, from the hosts and guests that you have",
		Long:  initLong,
		Example: "  novaplan init -from local\n  novaplan init -from kvm1,kvm2,kvm3\n  novaplan init -simulate demo\n" +
			"  novaplan init -from kvm1,kvm2 -appliance erp.ova\n" +
			"  novaplan init -from root@kvm1,root@kvm2 -zone a=root@kvm1 -zone b=root@kvm2",
		Args: cli.MaxArgs(1, "one folder; hosts go after -from, with commas between them"),
		RunE: func(cmd *cobra.Command, args []string) error {
			named := len(onboard.SplitHosts(o.From...))
			o.SortArguments()
			switch {
			case o.Simulate && (len(o.From) > 0 || len(o.Zones) > 0 || o.Image != ""):
				return cli.UsageError(cmd, "-simulate goes without -from, -zone and -image")
			case cmd.Flags().Changed("from") && named == 0:
				return cli.UsageError(cmd, "-from wants the names or URIs of hosts")
			}
			return o.Run(cmd.Context(), c, cli.DirArg(args))
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&o.From, "from", nil, "describe these `HOSTS`: names, URIs or local, separated by commas")
	flags.StringArrayVar(&o.Zones, "zone", nil, "put hosts of -from into a zone, as `ZONE=HOST,HOST`; repeatable")
	flags.StringVar(&o.Image, "image", "", "use the cloud image at this `FILE` or URL for new instances")
	flags.StringArrayVar(&o.Appliances, "appliance", nil,
		"import the machine in this `FILE`: an .ova, .ovf, .vmx or disk; repeatable")
	flags.StringArrayVar(&o.Networks, "network", nil,
		"write a network, given as `BRIDGE=CIDR`, for Nova's guests with addresses in it; or NAME=BLOCK "+
			"to choose the network of an appliance's cards; repeatable")
	flags.BoolVar(&o.NovaComputeOff, "nova-compute-off", false,
		"confirm that nova-compute is off for good on these hosts and shown as down, to adopt Nova's guests")
	flags.BoolVar(&o.Simulate, "simulate", false, "write a spec with simulated hosts, and touch nothing real")
	flags.BoolVar(&o.NoDoctor, "no-doctor", false, "don't check the hosts afterwards")
	return cmd
}
