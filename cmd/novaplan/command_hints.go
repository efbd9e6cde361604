package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func unknownCommand(cmd *cobra.Command, name string) error {
	text := fmt.Sprintf("unknown command %q", name)
	if hint := commandHint(name); hint != "" {
		return cli.UsageError(cmd, text+": "+hint)
	}
	if near := cmd.Root().SuggestionsFor(name); len(near) > 0 {
		text += "; did you mean " + strings.Join(near, " or ") + "?"
	}
	return cli.UsageError(cmd, text)
}

// commandHint explains novaplan's equivalent of a Terraform, Nova or virsh command. It returns "" for other names.
func commandHint(name string) string {
	switch name {
	case "get", "providers":
		return "nothing has to be prepared; begin with novaplan plan"
	case "list", "ls", "ps", "refresh", "state", "hosts", "instances":
		return "novaplan status looks at the hosts and shows what is there"
	case "import":
		return "novaplan adopt takes over guests that exist; novaplan takeover rebuilds a lost record of its own"
	case "evacuate":
		return `novaplan fence HOST frees the guests of a dead host; mode = "drain" in its block empties a live one`
	case "drain", "cordon", "uncordon", "undrain", "enable", "disable":
		return `write mode = "drain", "cordon" or "active" in the block of the host, then novaplan apply`
	case "live-migration", "move", "mv":
		return "novaplan migrate moves an instance to another host; a moved block gives it another name"
	case "shutdown", "poweroff":
		return "novaplan stop ADDRESS shuts a guest down"
	case "pause", "suspend", "resume":
		return `write state = "running", "stopped", "paused" or "suspended" in the block of the instance, ` +
			"then novaplan apply"
	case "create", "boot", "run", "delete", "rm", "up", "down":
		return "what is in the spec is created and what isn't is terminated, by novaplan apply"
	case "rescue", "unrescue":
		return `write state = "rescued" or "running" in the block of the instance, then novaplan apply`
	case "shelve", "unshelve":
		return `write state = "shelved" or "running" in the block of the instance, then novaplan apply`
	case "resize":
		return "write another flavor in the block of the instance, then novaplan apply"
	case "resize-confirm":
		return "novaplan confirm ADDRESS makes a resize permanent"
	case "resize-revert":
		return "novaplan revert ADDRESS takes a resize back"
	case "taint":
		return "novaplan rebuild ADDRESS gives an instance a new root disk"
	case "ssh", "log", "logs":
		return "novaplan console ADDRESS connects to a serial port"
	case "why":
		return "novaplan explain ADDRESS says why an instance is where it is"
	}
	return ""
}

// flagSynonym returns novaplan's name for a flag of other tools, without dashes, or "".
func flagSynonym(name string) string {
	switch name {
	case "y", "yes", "force", "assume-yes", "autoapprove":
		return "auto-approve"
	case "p", "j":
		return "parallelism"
	case "t":
		return "target"
	}
	return ""
}

// suggestFlag turns a flag error into a usage error, and suggests a similar flag for an unknown one.
func suggestFlag(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return cli.UsageError(cmd, describeFlagError(err))
	}
	name := unknown.GetSpecifiedName()
	best, least := "", min(4, 1+len(name)/2)
	if known := flagSynonym(name); known != "" && cmd.Flags().Lookup(known) != nil {
		best, least = known, 0
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if d := levenshtein.Distance(name, f.Name, nil); d < least && !f.Hidden {
			best, least = f.Name, d
		}
	})
	text := "unknown flag -" + name
	if (name == "f" || name == "file" || name == "filename") && strings.Contains(cmd.Use, "[DIR") {
		return cli.UsageError(cmd, text+"; a spec is a folder, and an argument by itself: novaplan "+cmd.Name()+" DIR")
	}
	if best != "" {
		text += "; did you mean -" + best + "?"
	}
	return cli.UsageError(cmd, text)
}

// describeFlagError describes a missing or invalid flag value.
func describeFlagError(err error) string {
	var value *pflag.InvalidValueError
	var missing *pflag.ValueRequiredError
	switch {
	case errors.As(err, &missing):
		return fmt.Sprintf("-%s wants a value", missing.GetSpecifiedName())
	case errors.As(err, &value):
		f := value.GetFlag()
		want := map[string]string{"int": "a number", "bool": "true or false",
			"duration": `a duration such as "10s"`}[f.Value.Type()]
		if want == "" {
			want = "another value"
		}
		return fmt.Sprintf("-%s %s: want %s", f.Name, value.GetValue(), want)
	}
	return err.Error()
}
