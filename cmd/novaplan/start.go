package main

import (
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

const powerLong = `

If the files here give the guest another state, the command also edits them, so that the next apply
doesn't undo it. It shows the edit and the plan, and asks first. For a guest in a module, stop adds a
state block below the module block, and start removes it. If the guest has other edits that would
terminate, rebuild, resize or delete something, run novaplan apply first.` + namesHelp

func newStart(c *cli.Context) *cobra.Command {
	cmd := newOneOff(c, "start ADDRESS...", "Start guests, and update their state in the spec", func(*wire.Ask) {})
	cmd.Long = `Start boots guests that are off, and resumes those that are paused or suspended. It also starts guests
that apply leaves off because of on_poweroff = "leave". It ends a recorded stop, and needs no folder
for that.` + powerLong
	cmd.Example = `  novaplan start instance.mail
  novaplan start 'instance.web[2]' -auto-approve`
	return cmd
}
