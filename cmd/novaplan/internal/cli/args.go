package cli

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/novaplan/novaplan/internal/lazy"
)

// TakesCommand is an annotation of a command whose second argument begins a command line of another program.
const TakesCommand = "takes-command"

// NormalizeFlags accepts long flags with one dash, as in Terraform: -out=x becomes --out=x. Short flags, the values of
// flags, another program's command line and everything after -- are unchanged.
func NormalizeFlags(root *cobra.Command, args []string) []string {
	out := withTwoDashes(args)
	cmd, _, err := root.Find(out)
	if err != nil {
		return out
	}
	words := 0
	for i := 0; i < len(out) && out[i] != "--"; i++ {
		takesCommand := cmd.Annotations[TakesCommand] != ""
		if name, _, _ := strings.Cut(out[i], "="); takesCommand && out[i] != args[i] && name != "--help" &&
			cmd.Flag(name[2:]) == nil && cmd.Flags().ShorthandLookup(name[2:3]) != nil {
			out[i] = args[i] // That program's users attach values to short flags, as in -p22.
		}
		if i+1 < len(out) && takesValue(cmd, out[i]) {
			i++
			out[i] = args[i]
		} else if !strings.HasPrefix(out[i], "-") {
			if words++; words == 3 && takesCommand { // after its own name and its argument
				return slices.Concat(out[:i], []string{"--"}, args[i:])
			}
		}
	}
	return out
}

// FindWords returns the arguments before -- that are neither flags of cmd nor their values, and their positions. args
// are those of NormalizeFlags.
func FindWords(cmd *cobra.Command, args []string) (at []int, words []string) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if takesValue(cmd, args[i]) {
			i++
		} else if !strings.HasPrefix(args[i], "-") {
			at, words = append(at, i), append(words, args[i])
		}
	}
	return at, words
}

// takesValue reports whether arg is a flag of cmd whose value is the next argument.
func takesValue(cmd *cobra.Command, arg string) bool {
	var flag *pflag.Flag
	if name, long := strings.CutPrefix(arg, "--"); long {
		flag = cmd.Flag(name)
	} else if strings.HasPrefix(arg, "-") {
		for i := 1; i < len(arg); i++ { // In a group such as -NL, the last may take one.
			if flag = cmd.Flags().ShorthandLookup(arg[i : i+1]); flag == nil || flag.NoOptDefVal == "" {
				return flag != nil && i == len(arg)-1
			}
		}
	}
	return flag != nil && flag.NoOptDefVal == ""
}

func withTwoDashes(args []string) []string {
	short := shorthands()
	out := make([]string, len(args))
	for i, a := range args {
		if a == "--" {
			copy(out[i:], args[i:])
			break
		}
		out[i] = a
		if len(a) < 3 || a[0] != '-' || a[1] == '-' {
			continue
		}
		name, _, _ := strings.Cut(a[1:], "=")
		if len(name) > 1 && !short[a] {
			out[i] = "-" + a
		}
	}
	return out
}

// shorthands returns the short flags with an attached value, such as -ojson.
func shorthands() map[string]bool {
	known := map[string]bool{}
	for _, format := range []string{"table", "wide", "json", "yaml", "text", "markdown"} {
		known["-o"+format] = true
	}
	return known
}

// DirArg returns the optional DIR argument, or ".".
func DirArg(args []string) string {
	if len(args) == 0 {
		return "."
	}
	return args[0]
}

// RequoteKey restores the quotes that a shell has removed from a key, as in instance.db[standby].
func RequoteKey(text string) string {
	modules := ""
	for { // The keys of modules come first: module.team[a].instance.web.
		step := moduleStep().FindStringSubmatch(text)
		if step == nil {
			return modules + requoteLastKey(text)
		}
		modules, text = modules+requoteLastKey(step[1])+".", text[len(step[0]):]
	}
}

var moduleStep = lazy.Regexp(`^((?:[\w-]+/)?module\.[\w-]+(?:\[(?:"(?:[^"\\]|\\.)*"|[^"\]]*)\])?)\.`)

func requoteLastKey(text string) string {
	open := strings.LastIndexByte(text, '[')
	if open < 0 || !strings.HasSuffix(text, "]") {
		return text
	}
	key := text[open+1 : len(text)-1]
	if _, err := strconv.Atoi(key); err == nil || strings.ContainsAny(key, `"[]`) || key == "" {
		return text
	}
	return text[:open+1] + strconv.Quote(key) + "]"
}
