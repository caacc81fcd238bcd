// Rewrites a script so that Lua 5.4 gives it the meaning that it has in Lua 5.1, in which every number is a float.
//
//     10                 10.0
//     a .. b .. c        _ENVjoin(a, b, c, nil)
//     a % b, a ^ b, #a   _ENVmod(a, b), _ENVpow(a, b), _ENVlen(a)
//     for i = a, b do    for i = _ENVfor(a, b, nil), _ENVlimit(), _ENVstep() do
//     "\x41"             "x41", and likewise \u and \z
//
// The functions are in lua51.c. Their `nil` cuts a call before it to one value. A script cannot hide them, because one
// with a name that starts with `_ENV` counts as written for Lua 5.4.
//
// Only expressions are parsed; the rest is copied. The source may be invalid, which the compiler then reports. The
// rewriter must never add or remove a line, because errors name lines.

#include <ctype.h>
#include <string.h>

#include "run.h"

// Lua's compiler refuses deeper nesting too.
enum { depth_max = 200 };
// How tightly the operators bind.
enum { no_operator, logical_or, logical_and, comparison, joining, sum, product, unary, exponent };

typedef enum { end_of_source, name, numeral, short_string, long_string, symbol } token_kind;

typedef struct {
    token_kind kind;
    const char *start, *end;
} token;

typedef struct {
    const char *end;
    /// The token that is not copied yet, and the two before it. All before `token` is in the output.
    token token, previous[2];
    luaL_Buffer output;
    int depth;
    bool is_native;
} rewriter;

// Tokens

static bool equals(token token, const char *text) {
    size_t count = (size_t)(token.end - token.start);
    return count > 0 && *token.start == *text && count == strlen(text) && memcmp(token.start, text, count) == 0;
}

static bool is_at(const rewriter *self, const char *text) { return equals(self->token, text); }

static bool is_at_any(const rewriter *self, const char *const *texts) {
    if (self->token.kind == end_of_source) return false;
    while (*texts && (**texts != *self->token.start || !is_at(self, *texts))) texts++;
    return *texts;
}

// Returns the byte at a position, or zero beyond the source.
static int peek(const rewriter *self, const char *at, size_t offset) {
    return offset < (size_t)(self->end - at) ? (unsigned char)at[offset] : 0;
}

static bool is_in(int byte, const char *set) { return byte && strchr(set, byte); }

// Returns the number of equals signs in a long bracket such as `[==[`, or -1 if there is no such bracket.
static int bracket_level(const rewriter *self, const char *at, char bracket) {
    if (peek(self, at, 0) != bracket) return -1;
    size_t level = 0;
    while (peek(self, at, level + 1) == '=') level++;
    return peek(self, at, level + 1) == bracket ? (int)level : -1;
}

// Returns the end of the long string that starts here, or NULL if none does.
static const char *skip_long_string(const rewriter *self, const char *at) {
    int level = bracket_level(self, at, '[');
    if (level < 0) return NULL;
    while (at < self->end && bracket_level(self, at, ']') != level) at++;
    return at < self->end ? at + level + 2 : at;
}

static const char *skip_space_and_comments(const rewriter *self, const char *at) {
    while (true) {
        while (isspace(peek(self, at, 0))) at++;
        if (peek(self, at, 0) != '-' || peek(self, at, 1) != '-') return at;
        const char *end = skip_long_string(self, at + 2);
        if (end) at = end;
        while (!end && at < self->end && !is_in(*at, "\r\n")) at++;
    }
}

static const char *skip_short_string(rewriter *self, const char *at) {
    char quote = *at++;
    for (; at < self->end && *at != quote; at++) {
        // Only the `\z` of Lua 5.4 allows a line break without a backslash.
        if (is_in(*at, "\r\n")) self->is_native = true;
        if (*at != '\\' || at + 1 == self->end) continue;
        at++;
        if (is_in(*at, "\r\n") && is_in(peek(self, at, 1), "\r\n") && at[1] != *at) at++;
    }
    return at < self->end ? at + 1 : at;
}

static bool is_hexadecimal(const rewriter *self, const char *at) {
    return *at == '0' && is_in(peek(self, at, 1), "xX");
}

static const char *skip_numeral(const rewriter *self, const char *at) {
    const char *exponents = is_hexadecimal(self, at) ? "pP" : "eE";
    while (isalnum(peek(self, at, 0)) || peek(self, at, 0) == '.') {
        at += is_in(*at, exponents) && is_in(peek(self, at, 1), "+-") ? 2 : 1;
    }
    return at;
}

static token read_token(rewriter *self, const char *at) {
    if (at == self->end) return (token){end_of_source, at, at};
    int first = peek(self, at, 0), second = peek(self, at, 1);
    const char *end = skip_long_string(self, at);
    if (end) return (token){long_string, at, end};
    if (first == '"' || first == '\'') return (token){short_string, at, skip_short_string(self, at)};
    if (isdigit(first) || (first == '.' && isdigit(second))) return (token){numeral, at, skip_numeral(self, at)};
    if (isalpha(first) || first == '_') {
        for (end = at; isalnum(peek(self, end, 0)) || peek(self, end, 0) == '_';) end++;
        return (token){name, at, end};
    }
    bool is_pair = (first == second && is_in(first, "./:<>")) || (second == '=' && is_in(first, "=~<>"));
    bool is_ellipsis = first == '.' && is_pair && peek(self, at, 2) == '.';
    return (token){symbol, at, at + 1 + is_pair + is_ellipsis};
}

static bool is_of_lua54(const rewriter *self) {
    static const char *const symbols[] = {"//", "&", "|", "~", "<<", ">>", "::", NULL};
    token last = self->previous[0], before = self->previous[1];
    if (self->token.kind == name) {
        if (self->token.end - self->token.start >= 4 && memcmp(self->token.start, "_ENV", 4) == 0) return true;
        return is_at(self, "tointeger") && equals(last, ".") && equals(before, "math");
    }
    if (self->token.kind != symbol) return false;
    if (is_at(self, ">")) return equals(before, "<") && (equals(last, "const") || equals(last, "close"));
    return is_at_any(self, symbols);
}

// Output

static void add(rewriter *self, const char *text) { luaL_addstring(&self->output, text); }

static void add_range(rewriter *self, const char *start, const char *end) {
    luaL_addlstring(&self->output, start, (size_t)(end - start));
}

static void insert(rewriter *self, size_t offset, const char *text) {
    size_t count = strlen(text), moved = luaL_bufflen(&self->output) - offset;
    add(self, text);
    char *at = luaL_buffaddr(&self->output) + offset;
    memmove(at + count, at, moved);
    memcpy(at, text, count);
}

// Writes a text instead of the token, and reads the next token. A feature of Lua 5.4 ends the source.
static void replace(rewriter *self, const char *text) {
    add(self, text);
    const char *next = skip_space_and_comments(self, self->token.end);
    // A comment at the end would swallow the parentheses that are still to be closed.
    if (next < self->end) add_range(self, self->token.end, next);
    self->previous[1] = self->previous[0];
    self->previous[0] = self->token;
    self->token = read_token(self, next);
    if (self->is_native || is_of_lua54(self)) {
        self->is_native = true;
        self->token = (token){end_of_source, self->end, self->end};
    }
}

static void copy(rewriter *self) {
    add_range(self, self->token.start, self->token.end);
    replace(self, "");
}

static void copy_numeral(rewriter *self) {
    const char *at = self->token.start, *marks = is_hexadecimal(self, at) ? ".pP" : ".eE";
    while (at < self->token.end && !is_in(*at, marks)) at++;
    add_range(self, self->token.start, self->token.end);
    replace(self, at == self->token.end ? ".0" : "");
}

static void copy_short_string(rewriter *self) {
    for (const char *at = self->token.start; at < self->token.end; at++) {
        if (*at == '\\' && at + 1 < self->token.end && !is_in(*++at, "xuz")) luaL_addchar(&self->output, '\\');
        luaL_addchar(&self->output, *at);
    }
    replace(self, "");
}

// Expressions

static void rewrite_expression(rewriter *self, int limit);
static void rewrite_until(rewriter *self, const char *closer);

static void descend(rewriter *self) {
    if (++self->depth > depth_max) luaL_error(self->output.L, "user_script: the script is nested too deeply");
}

static bool is_at_keyword(const rewriter *self) {
    static const char *const keywords[] = {
        "and", "break", "do", "else", "elseif", "end", "for", "if", "in", "local", "or", "repeat", "return", "then",
        "until", "while", NULL,
    };
    return self->token.kind == name && is_at_any(self, keywords);
}

static bool is_at_expression(const rewriter *self) {
    static const char *const openers[] = {"(", "{", "-", "#", "...", NULL};
    if (self->token.kind == symbol) return is_at_any(self, openers);
    return self->token.kind != end_of_source && !is_at_keyword(self);
}

static int binding(const rewriter *self) {
    if (is_at(self, "or")) return logical_or;
    if (is_at(self, "and")) return logical_and;
    if (self->token.kind != symbol) return no_operator;
    switch (*self->token.start) {
    case '^': return exponent;
    case '*': case '/': case '%': return product;
    case '+': case '-': return sum;
    case '.': return is_at(self, "..") ? joining : no_operator;
    case '<': case '>': case '~': return comparison;
    default: return is_at(self, "==") ? comparison : no_operator;
    }
}

// Rewrites the opening token, the closing token, and all between them.
static void rewrite_group(rewriter *self, const char *closer) {
    copy(self);
    rewrite_until(self, closer);
    copy(self);
}

// Rewrites a string or a table. Returns false if the token starts neither.
static bool rewrite_literal(rewriter *self) {
    if (self->token.kind == short_string) copy_short_string(self);
    else if (self->token.kind == long_string) copy(self);
    else if (is_at(self, "{")) rewrite_group(self, "}");
    else return false;
    return true;
}

static void rewrite_operand(rewriter *self) {
    if (self->token.kind == numeral) {
        copy_numeral(self);
    } else if (is_at(self, "function")) {
        rewrite_group(self, "end");
    } else if (is_at_expression(self) && !rewrite_literal(self)) {
        static const char *const constants[] = {"nil", "true", "false", "...", NULL};
        bool has_suffixes = !is_at_any(self, constants);
        if (is_at(self, "(")) rewrite_group(self, ")");
        else copy(self);
        while (has_suffixes) {
            if (is_at(self, ".") || is_at(self, ":")) copy(self), copy(self);
            else if (is_at(self, "[")) rewrite_group(self, "]");
            else if (is_at(self, "(")) rewrite_group(self, ")");
            else has_suffixes = rewrite_literal(self);
        }
    }
}

// Rewrites an expression up to the first operator that binds no tighter than `limit`.
static void rewrite_expression(rewriter *self, int limit) {
    size_t start = luaL_bufflen(&self->output);
    if (is_at(self, "#") || is_at(self, "-") || is_at(self, "not")) {
        bool is_length = is_at(self, "#");
        if (is_length) replace(self, " _ENVlen(");
        else copy(self);
        descend(self);
        rewrite_expression(self, unary);
        self->depth--;
        if (is_length) add(self, ")");
    } else {
        rewrite_operand(self);
    }
    for (int level; (level = binding(self)) > limit;) {
        if (level == joining) {
            insert(self, start, " _ENVjoin(");
            while (is_at(self, "..")) replace(self, ","), rewrite_expression(self, joining);
            add(self, ",nil)");
        } else if (level == exponent || is_at(self, "%")) {
            insert(self, start, level == exponent ? " _ENVpow(" : " _ENVmod(");
            replace(self, ",");
            descend(self);
            // `^` binds to the right.
            rewrite_expression(self, level == exponent ? unary : product);
            self->depth--;
            add(self, ")");
        } else {
            copy(self);
            rewrite_expression(self, level);
        }
    }
}

static void rewrite_for(rewriter *self) {
    copy(self);
    copy(self);
    if (!is_at(self, "=")) return;
    replace(self, "= _ENVfor(");
    rewrite_until(self, "do");
    add(self, ",nil),_ENVlimit(),_ENVstep()");
}

// Rewrites statements, fields or arguments. The name or call that starts a statement is read as an expression.
static void rewrite_until(rewriter *self, const char *closer) {
    descend(self);
    while (self->token.kind != end_of_source && !is_at(self, closer)) {
        if (is_at_expression(self)) {
            rewrite_expression(self, no_operator);
            // In `a = b .. "c" (f)()` the parenthesis starts a statement. It must not call the result of `_ENVjoin`.
            if (is_at(self, "(")) add(self, ";");
        } else if (is_at(self, "for")) {
            rewrite_for(self);
        } else if (is_at(self, "do") || is_at(self, "if")) {
            rewrite_group(self, "end");
        } else {
            copy(self);
        }
    }
    self->depth--;
}

bool push_rewritten(lua_State *L, script_bytes source) {
    rewriter self = {.end = source.start + source.count, .token = {symbol, source.start, source.start}};
    luaL_buffinit(L, &self.output);
    copy(&self);
    rewrite_until(&self, "");
    luaL_pushresult(&self.output);
    if (self.is_native) lua_pop(L, 1);
    return !self.is_native;
}
