//go:build linux

package fenceagent

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError also checks that the error has no password; each of those contains "canary".
func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "canary") {
		t.Errorf("want an error with %q, got: %v", part, err)
	}
}

var scripted = hypervisor.Switch{Agent: "fence_scripted", Options: map[string]string{"password": "canary's"}}

// installScripted installs an agent that runs a script for every action but metadata.
func installScripted(t *testing.T, script string) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	must(t, os.WriteFile(filepath.Join(dir, scripted.Agent), []byte(`#!/bin/sh
read action
[ "$action" != action=metadata ] || exec echo '<a><parameters><parameter name="password"/></parameters><actions>
<action name="on"/><action name="off"/><action name="status"/><action name="reboot"/></actions></a>'
`+script), 0o700))
}

func TestOnlyAClearAnswerIsEvidence(t *testing.T) {
	t.Setenv("NOVAPLAN_TOKEN", "canary")
	for script, want := range map[string]string{
		"echo cannot open file >&2; exit 2":  "cannot open file",
		"echo Status: OFF":                   "exits with 0",
		"echo Status: OFF; kill -9 $$":       "killed",
		"cat; exit 1":                        "password=<password>",
		"echo token=$NOVAPLAN_TOKEN; exit 1": `"token="`,
		`yes "canary's" | head -n 200000`:    `says "<password>"`,
	} {
		installScripted(t, script)
		_, err := new(Agents).ReadSwitch(t.Context(), scripted)
		wantError(t, err, want)
	}
}

func TestRefusalsHoldAtRunTime(t *testing.T) {
	installScripted(t, "")
	for _, s := range []hypervisor.Switch{
		{Agent: "./fence_scripted"}, {Agent: scripted.Agent, Options: map[string]string{"password": "a\naction=on"}},
	} {
		if err := new(Agents).SetSwitch(t.Context(), s, false); !errors.Is(err, hypervisor.ErrSwitchSettings) {
			t.Errorf("%v: %v", s, err)
		}
	}
	err := new(Agents).CheckSwitch(t.Context(), hypervisor.Switch{Agent: "fence_absent"})
	if !errors.Is(err, hypervisor.ErrNoAgent) {
		t.Error(err)
	}
}

func TestAgentsChildrenEndWithTheirCaller(t *testing.T) {
	if os.Getenv("AS_CONTROLLER") != "" {
		t.Fatal(new(Agents).SetSwitch(t.Context(), scripted, false))
	}
	for name, call := range map[string]func(context.Context){
		"cancelled": func(ctx context.Context) { _ = new(Agents).SetSwitch(ctx, scripted, false) },
		"killed": func(ctx context.Context) {
			controller := exec.CommandContext(ctx, os.Args[0], "-test.run="+t.Name())
			controller.Env = append(os.Environ(), "AS_CONTROLLER=1")
			_ = controller.Run()
		},
	} {
		fifo := filepath.Join(t.TempDir(), "fifo")
		must(t, syscall.Mkfifo(fifo, 0o600))
		installScripted(t, "(echo began; sleep 120; echo switched) >"+fifo+" & wait")
		ctx, end := context.WithCancel(t.Context())
		go call(ctx)
		pipe, err := os.Open(fifo)
		must(t, err)
		defer pipe.Close()
		lines := bufio.NewReader(pipe)
		_, err = lines.ReadString('\n')
		end()
		if rest, _ := io.ReadAll(lines); err != nil || len(rest) > 0 {
			t.Errorf("%s: %q, %v", name, rest, err)
		}
	}
}
