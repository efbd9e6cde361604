package main

import (
	"regexp"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/tokenuse"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func TestTokenListPointsOut(t *testing.T) {
	now := time.Now()
	old, end := now.Add(-45*day), now.Add(day)
	for want, token := range map[string]wire.Token{
		`live +never +never ends, unused for 45 days`: {Live: true, Created: old, IdleSince: old},
		`\d +unused for 45 days`:                      {Live: true, Expires: end, LastUsed: old, IdleSince: old},
		`live +[\d :-]+`:                              {Live: true, Expires: end, LastUsed: now, IdleSince: now},
		`live +unknown`:                               {Live: true, Expires: end, Created: old, IdleSince: now},
		`live +unknown +never ends`:                   {Live: true, Created: old},
		`revoked +never`:                              {Revoked: now, Created: old, IdleSince: old},
	} {
		if got := tokenTable([]wire.Token{token},
			tokenuse.LongUnused, render.Options{}); !regexp.MustCompile(want + `\s*$`).MatchString(got) {
			t.Errorf("want %s:\n%s", want, got)
		}
	}
}
