package state

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// fillValue sets v and everything in it to something other than zero, so that new fields are tested too.
func fillValue(v reflect.Value, n *int) {
	*n++
	switch {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(int64(*n)*1e6, int64(*n)).UTC()))
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("é", *n%7))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(int64(*n%100*50 - 499))
	case v.CanUint():
		v.SetUint(uint64(*n%255 + 1))
	case v.CanFloat():
		v.SetFloat(float64(*n) / 4)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillValue(v.Elem(), n)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillValue(v.Index(0), n) // The second element stays zero.
	case v.Kind() == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fillValue(key, n)
		fillValue(value, n)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fillValue(v.Field(i), n)
			}
		}
	}
}

func encodeFilled[V any](t testing.TB) []byte {
	var v V
	fillValue(reflect.ValueOf(&v).Elem(), new(int))
	data, err := encoder.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// decodesLikeLibrary returns a check that one row decoder gives the library's values and errors.
func decodesLikeLibrary[V any]() func(*testing.T, []byte) {
	decodeValue := newRowDecoder[V]()
	return func(t *testing.T, data []byte) {
		t.Helper()
		var want V
		wantErr := decode(data, &want)
		got, err := decodeValue(data)
		if fmt.Sprint(err) != fmt.Sprint(wantErr) || err == nil && !reflect.DeepEqual(got, want) {
			t.Fatalf("%x:\n%+v, %v, want\n%+v, %v", data, got, err, want, wantErr)
		}
	}
}

func checkRows[V any](t *testing.T) {
	data, check := encodeFilled[V](t), decodesLikeLibrary[V]()
	var v V
	if rest, ok := newValueReader(reflect.TypeOf(v))(data, reflect.ValueOf(&v).Elem()); !ok || len(rest) > 0 {
		t.Errorf("a %T is left to the library", v)
	}
	check(t, data)
	check(t, append(data, 0))
}

func TestRowDecoderOnDamagedRows(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	data, check := encodeFilled[*Instance](t), decodesLikeLibrary[*Instance]()
	for i, was := range data {
		if tier.Samples(t, tier.All) && i%7 != 0 {
			continue
		}
		check(t, data[:i])
		for _, data[i] = range []byte{was + 1, was ^ 0x20, cborNull} {
			check(t, data)
		}
		data[i] = was
	}
}

func TestRowDecoderEqualsLibrary(t *testing.T) {
	for _, check := range []func(*testing.T){
		checkRows[*Chunk], checkRows[*Revision], checkRows[*Host], checkRows[*Instance], checkRows[*Operation],
		checkRows[*Trash], checkRows[uint32], checkRows[*Event], checkRows[*Token], checkRows[*PendingPlan],
		checkRows[*Request], checkRows[*CachedImage], checkRows[*DiskSnapshot], checkRows[*RevokedCertificate],
		checkRows[*Volume], checkRows[*Shelved], checkRows[*Session],
	} {
		check(t)
	}
}

func FuzzRowDecoder(f *testing.F) {
	f.Add(encodeFilled[*Operation](f))
	f.Add([]byte("\xa2\x62id\x61a\x62id\x61b"))        // a field twice
	f.Add([]byte("\xa2\x62to\x61a\x62id\x61b"))        // fields out of order
	f.Add([]byte("\xa2\x65after\x80\x65build\xf6"))    // an empty list and a null
	f.Add([]byte("\xa1\x65after\x9a\xff\xff\xff\xff")) // a length beyond the data
	f.Add([]byte("\xa1\x65ended\x78\x192026-01-02T03:04:05+01:00"))
	f.Fuzz(decodesLikeLibrary[*Operation]())
}

func TestCommandDecoderEqualsLibrary(t *testing.T) { checkRows[envelope](t) }

func TestTimesAreReadLikeTheLibrary(t *testing.T) {
	check := decodesLikeLibrary[time.Time]()
	for _, second := range []string{
		"2026-01-02T03:04:05", "2026-01-02T03:04:06", "0001-01-01T00:00:00", "2026-02-30T03:04:05",
		"2026-01-02T03:04:60", "2026-01-02 03:04:05", "2026-01-02T3:04:05.", "2026-01-02T03:04:05", "",
	} {
		for _, end := range []string{
			"Z", ".5Z", ".000000001Z", ".999999999Z", ".1234567891Z", ".Z", ",5Z", ".5", ".5z", ".x5Z", "5Z", "+01:00", "",
		} {
			data, err := encoder.Marshal(second + end)
			if err != nil {
				t.Fatal(err)
			}
			check(t, data)
		}
	}
}
