package cli_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

func TestLongFlagsMayHaveOneDash(t *testing.T) {
	root, apply := &cobra.Command{Use: "novaplan"}, &cobra.Command{Use: "apply"}
	ssh := &cobra.Command{Use: "ssh", Annotations: map[string]string{cli.TakesCommand: "true"}}
	ssh.Flags().StringP("port", "p", "", "")
	ssh.Flags().BoolP("tty", "t", false, "")
	root.AddCommand(apply, ssh)
	root.PersistentFlags().String("stack", "", "")
	apply.Flags().StringP("message", "m", "", "")
	apply.Flags().Bool("json", false, "")
	for given, want := range map[string]string{
		"apply -out=x --json -o wide -owide":  "apply --out=x --json -o wide -owide",
		"apply -h - -var a=-b -- -out":        "apply -h - --var a=-b -- -out",
		"apply -message -3hosts -json -json":  "apply --message -3hosts --json --json",
		"-stack -odd apply -m -message -json": "--stack -odd apply -m -message --json",
		"apply -message=x -json -message":     "apply --message=x --json --message",
		"ssh a -stack b find -name -stack":    "ssh a --stack b -- find -name -stack",
		"-stack b ssh a -- -x y":              "--stack b ssh a -- -x y",
		"ssh -p22 -port 22 -odd a":            "ssh -p22 --port 22 --odd a",
		"ssh -ttp 22 a ls -l":                 "ssh -ttp 22 a -- ls -l",
		"unknown -json":                       "unknown --json",
	} {
		if got := strings.Join(cli.NormalizeFlags(root, strings.Fields(given)), " "); got != want {
			t.Errorf("%s\nbecame %s\nwant   %s", given, got, want)
		}
	}
}

func TestQuotesThatAShellTook(t *testing.T) {
	for in, want := range map[string]string{
		`instance.db[standby]`:   `instance.db["standby"]`,
		`instance.db["standby"]`: `instance.db["standby"]`,
		`instance.web[2]`:        `instance.web[2]`,
		`instance.web`:           `instance.web`,
		`instance.web[]`:         `instance.web[]`,
	} {
		if got := cli.RequoteKey(in); got != want {
			t.Errorf("requote(%s) = %s, want %s", in, got, want)
		}
	}
}
