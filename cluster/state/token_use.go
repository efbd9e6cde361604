package state

import "time"

// UseTokens says that tokens have let somebody in just now. It leaves no line in the history. Tokens that the record
// doesn't have are passed over, because a member may report one that was forgotten since.
type UseTokens struct {
	IDs []string `json:"ids"`
}

func (t *transition) useTokens(c *UseTokens) *Refusal {
	if refused := t.needs(LevelContent); refused != nil {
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

// beginTokenUse notes when a record that is raised to a level begins to keep track of its tokens. Without that, an old
// token that was used yesterday would look as if it never had been.
func (t *transition) beginTokenUse(level uint32) {
	if t.Level >= LevelContent || level < LevelContent {
		return
	}
	t.Tokens = rekeyed(t.Tokens, func(token *Token) string {
		token.Tracked = t.Time
		return token.ID
	})
}

// IdleSince returns since when no use of a token is on record. It is zero while the record keeps no track of uses.
func (st State) IdleSince(token *Token) time.Time {
	switch {
	case st.Level < LevelContent:
		return time.Time{}
	case !token.Used.IsZero():
		return token.Used
	case !token.Tracked.IsZero():
		return token.Tracked
	}
	return token.Created
}
