package state

import "time"

// UseTokens records that tokens were just used. It adds no event. Unknown tokens are ignored, because a member may
// report one that has been dropped since.
type UseTokens struct {
	IDs []string `json:"ids"`
}

func (t *transition) useTokens(c *UseTokens) *Refusal {
	if refused := t.requireLevel(levelContent); refused != nil {
		return refused
	}
	for _, id := range c.IDs {
		if old, ok := t.Tokens.Get(id); ok {
			token := *old
			token.Used = t.Time
			t.Tokens = t.Tokens.With(id, &token)
		}
	}
	return nil
}

// initTokenTracking sets Token.Tracked when the record is raised to levelContent. Otherwise an old token that was used
// yesterday would appear never to have been used.
func (t *transition) initTokenTracking(level uint32) {
	if t.Level >= levelContent || level < levelContent {
		return
	}
	t.Tokens = rebuildMap(t.Tokens, func(token *Token) string {
		token.Tracked = t.Time
		return token.ID
	})
}

// IdleSince returns the time since which a token has no recorded use.
func (st State) IdleSince(token *Token) time.Time {
	switch {
	case !token.Used.IsZero():
		return token.Used
	case !token.Tracked.IsZero():
		return token.Tracked
	}
	return token.Created
}
