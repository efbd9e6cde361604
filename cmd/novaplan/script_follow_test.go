package main

import (
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/internal/test/advicetest"
)

// follow runs the first command that the last output advised, or the first that matches, and confirms its questions:
// follow [REGEXP]. With ! the command must fail.
func follow(ts *testscript.TestScript, not bool, args []string) {
	command, err := advicetest.Command(ts.ReadFile("stderr")+ts.ReadFile("stdout"), strings.Join(args, " "))
	ts.Check(err)
	ts.Logf("novaplan %q", command)
	if err := ts.Exec("novaplan-confirmed", command...); (err != nil) != not {
		ts.Fatalf("novaplan %s ended with: %v", strings.Join(command, " "), err)
	}
}

// confirmedMain is novaplan with a user who confirms every question.
func confirmedMain() {
	cmd := exec.Command("novaplan", os.Args[1:]...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		panic(err)
	}
	cmd.Stdout, cmd.Stderr = os.Stdout, io.MultiWriter(os.Stderr, &advicetest.Confirmer{Stdin: stdin})
	if err := cmd.Run(); cmd.ProcessState == nil {
		panic(err)
	}
	os.Exit(cmd.ProcessState.ExitCode())
}
