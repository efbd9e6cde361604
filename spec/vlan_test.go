package spec

import "testing"

func FuzzParseVLANRange(f *testing.F) {
	for _, s := range []string{"trunk:100:199", "a:1:5", "a:9:8", "a:2:4095", ":2:3", "a", "a:2:3:4"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		r, err := ParseVLANRange(s)
		if err != nil {
			return
		}
		if again, _ := ParseVLANRange(r.String()); again != r || r.Contains(1) || r.Contains(4095) || r.Last < r.First {
			t.Errorf("%q is read as %v, and then as %v", s, r, again)
		}
	})
}
