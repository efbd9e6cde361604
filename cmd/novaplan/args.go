package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

func parseRevision(cmd *cobra.Command, text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, cli.UsageError(cmd, fmt.Sprintf("%s is no number of a revision; `novaplan history` lists them", text))
	}
	return n, nil
}

// parseInstanceAddress parses an instance address, restoring quotes that the shell has removed.
func parseInstanceAddress(cmd *cobra.Command, text string) (string, error) {
	return parseAddress(cmd, text, "instance")
}

// parseAddress parses an address of one of the given kinds.
func parseAddress(cmd *cobra.Command, text string, kinds ...string) (string, error) {
	a, err := spec.ParseAddress(cli.RequoteKey(text))
	if err != nil {
		if near, err := spec.ParseAddress(cli.RequoteKey(withKind(kinds[0], text))); err == nil {
			return "", cli.UsageError(cmd, fmt.Sprintf("%s is no address; did you mean %s?", text, near))
		}
		return "", cli.UsageError(cmd, err.Error())
	}
	if !slices.Contains(kinds, a.Kind()) {
		return "", cli.UsageError(cmd,
			fmt.Sprintf("%s is no %s; want an address such as instance.web[0]", a, strings.Join(kinds, " and no ")))
	}
	return string(a), nil
}

// withKind makes an address of a name: instance.web of web, and shop/instance.web of shop/web.
func withKind(kind, name string) string {
	a := spec.Address(name)
	return string(spec.Address(kind + "." + string(a.Local())).In(a.Tenant()))
}

// cutAddressArg removes a leading instance or host address from args. The address is empty if args does not start with
// one.
func cutAddressArg(cmd *cobra.Command, args []string) (spec.Address, []string, error) {
	if len(args) == 0 || !resemblesAddress(args[0]) {
		if len(args) > 1 {
			return "", nil, cli.UsageError(cmd,
				args[0]+" is no address of an instance or host, such as instance.web[0]")
		}
		return "", args, nil
	}
	a, err := spec.ParseAddress(cli.RequoteKey(strings.TrimSuffix(args[0], "[*]")))
	if err != nil {
		return "", nil, cli.UsageError(cmd, err.Error())
	}
	return a, args[1:], nil
}

// resemblesAddress reports whether an argument is meant as the address of an instance or host, rather than as a folder.
func resemblesAddress(arg string) bool {
	local := string(spec.Address(arg).Relative())
	return strings.HasPrefix(local, "instance.") || strings.HasPrefix(local, "instance[") ||
		strings.HasPrefix(arg, "host.") || strings.HasPrefix(arg, "host[")
}

// noteStackOf makes the command one about the stack whose prefix all the addresses have, if there is such a stack. An
// address without a prefix is of the command's own stack.
func noteStackOf(c *cli.Context, asks []wire.Ask) {
	if !slices.ContainsFunc(asks, func(ask wire.Ask) bool { return spec.Address(ask.Instance).Tenant() == "" }) {
		for _, ask := range asks {
			c.NoteAddress(ask.Instance)
		}
	}
}

// suggestAddress adds the most similar instance address to a "not found" error.
func suggestAddress(err error, address string, s *spec.Spec) error {
	e := new(wire.Error)
	if !errors.As(err, &e) || e.Code != api.CodeNotFound {
		return err
	}
	address = string(spec.Address(address).In(s.TenantName()))
	best, least := "", 5
	for i := range s.Instances {
		a := &s.Instances[i].Address
		d := levenshtein.Distance(address, string(*a), nil)
		if a.Block() == spec.Address(address) {
			d = 1
		}
		if d == 0 {
			return err // The instance exists, so the error is about something else.
		}
		if d < least {
			best, least = string(*a), d
		}
	}
	if best != "" {
		e.Detail = append(e.Detail, "Did you mean "+best+"?")
	}
	return e
}
