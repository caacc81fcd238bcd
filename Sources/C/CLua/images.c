// Gives a run the fresh state that an earlier run of its source has prepared. Creating the library and compiling take far
// longer than most scripts run. A state is nothing but its memory, so a copy of the bytes is as fresh as the first.

#include <stdlib.h>
#include <string.h>

#include "run.h"

void save_image(lua_State *L) {
    run *self = run_of(L);
    // Otherwise each run would continue the same collection.
    lua_gc(L, LUA_GCCOLLECT);
    if (self->blocks.next != &self->blocks) return;
    script_bytes source = self->request->source;
    run_shield(self);
    image **slot = &self->space->images[self->space->saved_count++ % image_count];
    free(*slot);
    if ((*slot = malloc(sizeof(image) + self->used + source.count))) {
        **slot = (image){self->used, self->memory, source.count, self->is_native, L};
        memcpy((*slot)->bytes, self->space->arena, self->used);
        memcpy((*slot)->bytes + self->used, source.start, source.count);
    }
    run_unshield(self);
}

lua_State *load_image(run *self) {
    script_bytes source = self->request->source;
    for (int index = 0; index < image_count; index++) {
        const image *each = self->space->images[index];
        if (!each || each->source_count != source.count || each->memory > self->request->memory_max) continue;
        if (memcmp(each->bytes + each->used, source.start, source.count) != 0) continue;
        memcpy(self->space->arena, each->bytes, each->used);
        self->used = each->used;
        self->memory = each->memory;
        self->is_native = each->is_native;
        lua_setallocf(each->state, run_allocate, self);
        return each->state;
    }
    return NULL;
}
