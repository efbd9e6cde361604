package packed

import (
	"bytes"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"
)

type label string

type inner struct {
	On    bool
	Small uint8
	Data  []byte
}

type sample struct {
	Name   label
	Count  int64
	Large  uint64
	At     time.Time
	Inner  inner
	Maybe  *inner
	List   []*inner
	ByName map[label]map[string]inner
	hidden int
}

func stream[T any](t testing.TB, values ...T) []byte {
	var out bytes.Buffer
	w := NewWriter[T](&out)
	for i := range values {
		if err := w.Write(&values[i]); err != nil {
			t.Fatal(err)
		}
	}
	return out.Bytes()
}

func section(data []byte, size int) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(size))
}

func first[T any](data []byte) (v T, err error) {
	err = NewReader[T](section(data, len(data))).Read(&v)
	return v, err
}

func filled() sample {
	return sample{
		Name: "é", Count: math.MinInt64, Large: math.MaxUint64, At: time.Date(1969, 1, 2, 3, 4, 5, 6, time.UTC),
		Inner: inner{true, 255, []byte{0, 1}}, Maybe: &inner{}, List: []*inner{nil, {Data: []byte("x")}},
		ByName: map[label]map[string]inner{"": {"a": {On: true}, "b": {}}},
	}
}

func TestValuesComeBack(t *testing.T) {
	values := rapid.Custom(func(rt *rapid.T) sample {
		return sample{
			Name: label(rapid.String().Draw(rt, "name")), Count: rapid.Int64().Draw(rt, "count"),
			Large: rapid.Uint64().Draw(rt, "large"), At: time.Unix(0, rapid.Int64().Draw(rt, "at")),
			List: rapid.Make[[]*inner]().Draw(rt, "list"), hidden: 1,
			ByName: map[label]map[string]inner{"a": rapid.Make[map[string]inner]().Draw(rt, "map")},
		}
	})
	rapid.Check(t, func(rt *rapid.T) {
		want := append(rapid.SliceOfN(values, 0, 3).Draw(rt, "values"), filled(), sample{})
		data := append(stream(t, want...), "the rest"...)
		in := section(data, len(data))
		r, got := NewReader[sample](in), make([]sample, len(want))
		for i := range got {
			if err := r.Read(&got[i]); err != nil {
				rt.Fatal(err)
			}
		}
		if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(sample{}), cmpopts.EquateEmpty()); diff != "" {
			rt.Fatal(diff)
		}
		if rest, _ := io.ReadAll(in); string(rest) != "the rest" {
			rt.Fatalf("%q is left unread", rest)
		}
	})
}

func TestASkippedValueCanBeReadLater(t *testing.T) {
	data := stream(t, filled(), sample{Name: "second"})
	r := NewReader[sample](section(data, len(data)))
	var skipped, second sample
	read, err := r.Skip()
	if err = errors.Join(err, r.Read(&second), read(&skipped)); err != nil || second.Name != "second" {
		t.Fatalf("%+v, %v", second, err)
	}
	if diff := cmp.Diff(filled(), skipped, cmpopts.IgnoreUnexported(sample{})); diff != "" {
		t.Error(diff)
	}
	other := NewReader[struct{ Name label }](section(data, len(data)))
	if _, err := other.Skip(); err != nil || other.HasSameFields() || !r.HasSameFields() {
		t.Errorf("the types are not told apart: %v", err)
	}
}

func TestAnAppendLeavesOtherValuesAlone(t *testing.T) {
	v, err := first[sample](stream(t, filled()))
	if _ = append(v.Inner.Data, 'y'); err != nil || string(v.List[1].Data) != "x" {
		t.Errorf("%+v, %v", v, err)
	}
}

func TestTheTypeMayChange(t *testing.T) {
	type before struct {
		A, B, Gone string
		Number     int
	}
	type after struct{ New, B, Number, A string }
	if got, err := first[after](stream(t, before{A: "a", B: "b"})); err != nil || got != (after{A: "a", B: "b"}) {
		t.Errorf("%+v, %v", got, err)
	}
	for field, v := range map[string]before{".Gone text": {Gone: "x"}, ".Number int": {Number: 1}} {
		if _, err := first[after](stream(t, v)); err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestACutStreamIsRefused(t *testing.T) {
	data := stream(t, filled())
	for end := range len(data) {
		// The size may be that of a file which has shrunk since.
		for _, size := range []int{end, len(data)} {
			if err := NewReader[sample](section(data[:end], size)).Read(new(sample)); err == nil {
				t.Errorf("%d of %d bytes were read", end, len(data))
			}
		}
	}
}

func TestAnUnstorableTypeIsABug(t *testing.T) {
	defer func() {
		if message, _ := recover().(string); !strings.Contains(message, ".Ratio") {
			t.Errorf("the panic is %q", message)
		}
	}()
	NewWriter[struct{ Ratio float64 }](io.Discard)
}

// FuzzRead wants no panic, and that what was read can be written and read again.
func FuzzRead(f *testing.F) {
	data := stream(f, filled())
	for i := range data {
		if i%7 == 0 || i > len(data)-80 {
			f.Add(append(append(bytes.Clone(data[:i]), data[i]^0x7f), data[i+1:]...))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if v, err := first[sample](data); err == nil {
			if _, err := first[sample](stream(t, v)); err != nil {
				t.Fatal(err)
			}
		}
	})
}
