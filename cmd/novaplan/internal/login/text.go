package login

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// maxLines limits the commands that are shown.
const maxLines = 5

// Write prints how to log in to those of the instances that are new and running, and have a way in. dir is the folder
// that other commands need to be given, or "".
func (ways Ways) Write(w io.Writer, instances []wire.Instance, tenant, dir string) {
	var firsts, others []*wire.Instance // The first of each block is shown before any second.
	blocks, total := map[spec.Address]bool{}, 0
	for i := range instances {
		in := &instances[i]
		if way, created := ways[spec.Address(in.Address)]; !created || way.Locked || in.State != "running" {
			continue
		}
		total++
		if block := spec.Address(in.Address).Block(); len(firsts) < maxLines && !blocks[block] {
			blocks[block], firsts = true, append(firsts, in)
		} else if len(others) < maxLines {
			others = append(others, in)
		}
	}
	if total == 0 {
		return
	}
	shown := append(firsts, others...)[:min(total, maxLines)]
	var lines [][2]string
	width := 0
	for i := range instances {
		if in := &instances[i]; slices.Contains(shown, in) {
			command, note := ways[spec.Address(in.Address)].command(in, shortName(in, instances, tenant), dir)
			lines, width = append(lines, [2]string{command, note}), max(width, ansi.StringWidth(command))
		}
	}
	fmt.Fprintln(w, "\nTo log in:")
	for _, line := range lines {
		fmt.Fprintln(w, strings.TrimRight("  "+render.Pad(line[0], width)+"  "+line[1], " "))
	}
	if more := total - len(shown); more > 0 {
		fmt.Fprintf(w, "  and %d more: novaplan status lists them.\n", more)
	}
}

// command returns a line for a shell, and a comment on it.
func (way Way) command(in *wire.Instance, name, dir string) (command, note string) {
	_, ip := FirstAddress(in, in.NICs)
	operands := advise.Quote(name)
	if dir != "" {
		operands += " -chdir " + advise.Quote(dir)
	}
	switch {
	case way.Display:
		return "novaplan console -vnc " + operands, ""
	case !way.SSH:
		return "novaplan console " + operands, "# it asks for a user and a password"
	case way.Unseen && ip == "" && len(in.NICs) > 0:
		return "ssh " + cmp.Or(way.User, "USER") + "@ADDRESS",
			"# " + name + ": your DHCP server knows the address of " + in.NICs[0].MAC
	case way.OwnUser:
		return "novaplan ssh " + way.User + "@" + operands, ""
	case way.User == "":
		return "novaplan ssh USER@" + operands, "# novaplan doesn't know the image's user"
	}
	return "novaplan ssh " + operands, ""
}

// shortName returns a guest's name if that is plainly its address in short, and else its address.
func shortName(in *wire.Instance, all []wire.Instance, tenant string) string {
	isTwin := func(other wire.Instance) bool {
		return other.Address != in.Address &&
			(other.Name == in.Name || spec.Address(other.Address).DefaultName() == in.Name)
	}
	if in.Name == spec.Address(in.Address).DefaultName() && !slices.ContainsFunc(all, isTwin) {
		return in.Name
	}
	return render.LocalText(tenant, in.Address)
}
