// A guest receives key positions, not characters. These tables say which keys produce a character in its layout.

/** The keys that produce characters, row by row, as values of KeyboardEvent.code. */
const positions = `Backquote 1 2 3 4 5 6 7 8 9 0 Minus Equal
  Q W E R T Y U I O P BracketLeft BracketRight
  A S D F G H J K L Semicolon Quote Backslash
  IntlBackslash Z X C V B N M Comma Period Slash`
  .split(/\s+/).map((name) => name.replace(/^\d$/, 'Digit$&').replace(/^[A-Z]$/, 'Key$&'));

/** The modifiers that select each level. */
const modifiers = [[], ['ShiftLeft'], ['AltRight']];

/**
 * The layouts by their XKB names. A level has one character for each position: a space for none, and a combining accent
 * for a dead key.
 * @type {Record<string, {name: string, levels: string[]}>}
 */
export const layouts = {
  us: {name: 'English (US)', levels: [
    '`1234567890-=qwertyuiop[]asdfghjkl;\'\\ zxcvbnm,./',
    '~!@#$%^&*()_+QWERTYUIOP{}ASDFGHJKL:"| ZXCVBNM<>?',
  ]},
  gb: {name: 'English (UK)', levels: [
    '`1234567890-=qwertyuiop[]asdfghjkl;\'#\\zxcvbnm,./',
    '¬!"£$%^&*()_+QWERTYUIOP{}ASDFGHJKL:@~|ZXCVBNM<>?',
    '    €                   \u0303           \u0300',
  ]},
  be: {name: 'Belgian', levels: [
    '²&é"\'(§è!çà)-azertyuiop\u0302$qsdfghjklmùµ<wxcvbn,;:=',
    '³1234567890°_AZERTYUIOP\u0308*QSDFGHJKLM%£>WXCVBN?./+',
    ' |@#  ^{[ }\\   €        ]           \u0300          \u0303',
  ]},
  dk: {name: 'Danish', levels: [
    '½1234567890+\u0301qwertyuiopå\u0308asdfghjklæø\'<zxcvbnm,.-',
    '§!"#¤%&/()=?\u0300QWERTYUIOPÅ\u0302ASDFGHJKLÆØ*>ZXCVBNM;:_',
    '  @ $  {[]} |  €        \u0303            \\',
  ]},
  fr: {name: 'French', levels: [
    '²&é"\'(-è_çà)=azertyuiop\u0302$qsdfghjklmù*<wxcvbn,;:!',
    '~1234567890°+AZERTYUIOP\u0308£QSDFGHJKLM%µ>WXCVBN?./§',
    '   #{[|`\\^@]}  €                    \u0300',
  ]},
  de: {name: 'German', levels: [
    '\u03021234567890ß\u0301qwertzuiopü+asdfghjklöä#<yxcvbnm,.-',
    '°!"§$%&/()=?\u0300QWERTZUIOPÜ*ASDFGHJKLÖÄ\'>YXCVBNM;:_',
    '       {[]}\\ @ €        ~            |',
  ]},
  it: {name: 'Italian', levels: [
    '\\1234567890\'ìqwertyuiopè+asdfghjklòàù<zxcvbnm,.-',
    '|!"£$%&/()=?^QWERTYUIOPé*ASDFGHJKLç°§>ZXCVBNM;:_',
    '       {[]}`~@ €                   #\u0300',
  ]},
  no: {name: 'Norwegian', levels: [
    '|1234567890+\\qwertyuiopå\u0308asdfghjkløæ\'<zxcvbnm,.-',
    '§!"#¤%&/()=?\u0300QWERTYUIOPÅ\u0302ASDFGHJKLØÆ*>ZXCVBNM;:_',
    '  @ $  {[]}    €        \u0303',
  ]},
  pt: {name: 'Portuguese', levels: [
    '\\1234567890\'«qwertyuiop+\u0301asdfghjklçº\u0303<zxcvbnm,.-',
    '|!"#$%&/()=?»QWERTYUIOP*\u0300ASDFGHJKLÇª\u0302>ZXCVBNM;:_',
    '  @    {[]}    €',
  ]},
  br: {name: 'Portuguese (Brazil)', levels: [
    '\'1234567890-=qwertyuiop\u0301[asdfghjklç\u0303]\\zxcvbnm,.;',
    '"!@#$%\u0308&*()_+QWERTYUIOP\u0300{ASDFGHJKLÇ\u0302}|ZXCVBNM<>:',
    '             /?                    ~',
  ]},
  es: {name: 'Spanish', levels: [
    'º1234567890\'¡qwertyuiop\u0300+asdfghjklñ\u0301ç<zxcvbnm,.-',
    'ª!"·$%&/()=?¿QWERTYUIOP\u0302*ASDFGHJKLÑ\u0308Ç>ZXCVBNM;:_',
    '\\|@#~  {[]}    €                  \u0303',
  ]},
  se: {name: 'Swedish, Finnish', levels: [
    '§1234567890+\u0301qwertyuiopå\u0308asdfghjklöä\'<zxcvbnm,.-',
    '½!"#¤%&/()=?\u0300QWERTYUIOPÅ\u0302ASDFGHJKLÖÄ*>ZXCVBNM;:_',
    '  @ $€ {[]}\\            \u0303            |',
  ]},
  ch: {name: 'Swiss', levels: [
    '§1234567890\'\u0302qwertzuiopü\u0308asdfghjklöä$<yxcvbnm,.-',
    '°+"*ç%&/()=?\u0300QWERTZUIOPè!ASDFGHJKLéà£>YXCVBNM;:_',
    ' |@#     ]} \u0303  €       [           { \\',
  ]},
};

/** @type {Record<string, string>} */
const whitespace = {' ': 'Space', '\n': 'Enter', '\t': 'Tab'};

/** An accent without a letter is its dead key and a space. @type {Record<string, string>} */
const accents = {'`': ' \u0300', '´': ' \u0301', '^': ' \u0302', '~': ' \u0303', '¨': ' \u0308'};

/** @param {string} character @param {string} layout */
function findChord(character, layout) {
  if (whitespace[character]) return [whitespace[character]];
  for (const [level, characters] of layouts[layout].levels.entries()) {
    const at = characters.indexOf(character);
    if (at >= 0) return [...modifiers[level], positions[at]];
  }
  return undefined;
}

/**
 * Returns the chords (keys held together) that type a character, or none if the layout lacks it.
 * @param {string} character
 * @param {string} layout
 * @returns {string[][]}
 */
export function chordsFor(character, layout) {
  const direct = findChord(character, layout);
  if (direct) return [direct];
  const parts = [...accents[character] ?? character.normalize('NFD')];
  const [letter, accent] = parts.map((part) => findChord(part, layout));
  return parts.length === 2 && letter && accent ? [accent, letter] : [];
}
