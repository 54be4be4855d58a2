package textfile

// Unquote removes one pair of single or double quotes around a value, such as the quotes that
// 'docker run --env-file' leaves in place.
func Unquote(value string) string {
	if n := len(value); n >= 2 && (value[0] == '"' || value[0] == '\'') && value[n-1] == value[0] {
		return value[1 : n-1]
	}
	return value
}
