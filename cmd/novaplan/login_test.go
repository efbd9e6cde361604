package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestLoginPollsUntilTheCodeExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polls []time.Duration
		start, begun := time.Now(), &wire.BegunLogin{IntervalSeconds: 2, Seconds: 40}
		_, err := awaitConfirmation(t.Context(), begun, func() (*wire.Login, error) {
			switch polls = append(polls, time.Since(start)); len(polls) {
			case 2:
				return &wire.Login{Status: wire.LoginSlowDown}, nil
			case 3:
				return nil, &wire.Error{Code: wire.CodeNoLeader}
			}
			return &wire.Login{Status: wire.LoginPending}, nil
		})
		if fmt.Sprint(polls) != "[2s 4s 11s 23s 35s]" || !strings.Contains(fmt.Sprint(err), "expired") {
			t.Errorf("polled at %v: %v", polls, err)
		}
	})
}
