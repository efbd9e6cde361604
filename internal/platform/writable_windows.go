package platform

// CheckWritable returns nil: on Windows only an attempt shows whether files can be created in a folder.
func CheckWritable(string) error { return nil }
