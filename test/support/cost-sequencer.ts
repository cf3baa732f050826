import { relative } from 'node:path'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { costliestFirst } from '../../scripts/suites/costs.mjs'
import type { Extent } from './extent.ts'

function withNames(specs: TestSpecification[]) {
  return specs.map((spec) => ({ spec, file: relative('.', spec.moduleId), project: spec.project.name }))
}

/** Starts the costliest files first, so that none of them is left for the end, when the other processes have nothing to do. */
export function sequencerFor(extent: Extent): typeof BaseSequencer {
  return class extends BaseSequencer {
    override async sort(specs: TestSpecification[]): Promise<TestSpecification[]> {
      // a process ends when the next file is of another project, and a new one has to load everything again
      const place = (spec: TestSpecification): number => this.ctx.projects.indexOf(spec.project)
      return costliestFirst(withNames(specs), extent)
        .map(({ spec }) => spec)
        .toSorted((a, b) => place(a) - place(b))
    }
  }
}
