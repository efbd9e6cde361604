package login

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/spec"
)

// CodeNoLogin is the code of the plan's warning about instances without a key or password.
const CodeNoLogin = "no-login"

// maxLines limits the commands that are shown.
const maxLines = 5

// Warnings returns a warning for each block with a new instance that has no way in.
func (ways Ways) Warnings(s *spec.Spec) (warnings []wire.Message) {
	blocks := map[spec.Address]bool{}
	advice := []string{"Cloud images have none of their own, and take one only at the first boot. " +
		"Set keypair, or a key or password in user_data."}
	for i := range s.Instances {
		in := &s.Instances[i]
		if !ways[in.Address].Locked || blocks[in.Address.Block()] {
			continue
		}
		block := in.Address.Block()
		blocks[block] = true
		warnings = append(warnings, wire.Message{
			Code: CodeNoLogin, Address: string(block), Source: wire.Source{File: in.Source.File, Line: in.Source.Line},
			Summary: fmt.Sprintf("%s has no SSH key or password to log in with", block), Detail: advice,
		})
	}
	return warnings
}

// Write prints how to log in to those of the instances that are new and running. dir is the folder that other commands
// need to be given, or "".
func (ways Ways) Write(w io.Writer, instances []wire.Instance, tenant, dir string) {
	var firsts, others []*wire.Instance // The first of each block is shown before any second.
	blocks, total := map[spec.Address]bool{}, 0
	for i := range instances {
		in := &instances[i]
		if _, created := ways[spec.Address(in.Address)]; !created || in.State != "running" {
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
			command, note := ways[spec.Address(in.Address)].command(in, render.LocalText(tenant, in.Address), dir)
			lines, width = append(lines, [2]string{command, note}), max(width, len(command))
		}
	}
	fmt.Fprintln(w, "\nTo log in, once booted:")
	for _, line := range lines {
		fmt.Fprintln(w, strings.TrimRight(fmt.Sprintf("  %-*s  %s", width, line[0], line[1]), " "))
	}
	if more := total - len(shown); more > 0 {
		fmt.Fprintf(w, "  and %d more: novaplan status has their addresses.\n", more)
	}
}

// command returns a line for a shell, and a comment on it.
func (way Way) command(in *wire.Instance, address, dir string) (command, note string) {
	ip := addressOf(in)
	if way.SSH && !way.Display && ip != "" {
		return "ssh " + cmp.Or(way.User, "USER") + "@" + ip, "# " + address
	}
	command = "novaplan console "
	if way.Display {
		command += "-vnc "
	} else if way.SSH {
		note = "# or ssh " + cmp.Or(way.User, "USER") + "@ADDRESS, when novaplan status shows one"
	}
	if command += quote(address); dir != "" {
		command += " " + quote(dir)
	}
	return command, note
}

// addressOf returns an address that was assigned to a guest or that it reports, or "". Guests may report anything.
func addressOf(in *wire.Instance) string {
	candidates := slices.Clone(in.Addresses)
	for _, a := range in.GuestAddresses {
		candidates = append(candidates, a.IP)
	}
	for _, text := range candidates {
		if ip, err := netip.ParseAddr(text); err == nil && ip.IsGlobalUnicast() && ip.Zone() == "" {
			return ip.String()
		}
	}
	return ""
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_./-]+$`)

// quote returns text as one word of a shell.
func quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
