package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/internal/phrase"
)

// unknownCommand names novaplan's equivalent of a command, or the commands with a similar name.
func unknownCommand(root *cobra.Command, words ...string) error {
	text := fmt.Sprintf("unknown command %q", strings.Join(words, " "))
	if answer, length := findEquivalent(words); length > 0 {
		text += ": " + spellOut(answer)
	} else if near := root.SuggestionsFor(words[0]); len(near) > 0 {
		text += "; did you mean " + strings.Join(near, " or ") + "?"
	}
	return cli.UsageError(root, text)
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
	var flags []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f.Name)
		}
	})
	best, _ := phrase.Nearest(flags, min(3, len(name)/2), func(flag string) int { return phrase.Typos(name, flag) })
	if known := flagSynonym(name); known != "" && cmd.Flags().Lookup(known) != nil {
		best = known
	}
	text := "unknown flag -" + name
	if (name == "f" || name == "file" || name == "filename") && strings.Contains(cmd.Use, "[DIR") {
		return cli.UsageError(cmd, text+"; a spec is a folder, and an argument by itself: novaplan "+cmd.Name()+" DIR")
	}
	if name == "replace" {
		return cli.UsageError(cmd, text+"; novaplan rebuild GUEST gives a guest a new root disk")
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
