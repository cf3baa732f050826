import { standInHeader } from '../streams/publish-by-hand.ts'

/** Gives events the origin of the handle that a test publishes them on. A real database has no such trigger. */
export const standInOrigins = `
  CREATE FUNCTION millrace.stand_in_origin() RETURNS trigger LANGUAGE plpgsql AS $$
  DECLARE
    v_given json := NEW.headers ->> '${standInHeader}';
  BEGIN
    NEW.origin := v_given ->> 'origin';
    NEW.headers := v_given -> 'headers';
    RETURN NEW;
  END $$;
  CREATE TRIGGER stand_in_origin BEFORE INSERT ON millrace.events FOR EACH ROW
    WHEN (starts_with(NEW.headers::text, '{"${standInHeader}":')) EXECUTE FUNCTION millrace.stand_in_origin()`
